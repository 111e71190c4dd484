package hub

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// Optional files such as modules.json change what a model computes. So a file that is not cached counts
// as absent only on evidence:
//
//	proof    the hub answered EntryNotFound, now or earlier (.no_exist), or huggingface_hub has
//	         cached the listing of the commit (trees)
//	a hint   404 without that code, from a mirror that answers so for a name that no model has; or a
//	         snapshot with .gitattributes, which only a download of the whole repository fetches
//
// A hint comes with a notice, and one of an earlier process counts only if the hub cannot be asked.

// hints holds what the fetches of one Snapshot have learned.
type hints struct {
	notice sync.Once

	mu      sync.Mutex      // guards the fields below
	absent  map[string]bool // the files that were taken as absent
	mirror  bool            // the hub has no error codes
	failure error           // why the hub cannot be asked, or nil
}

// provenAbsent reports whether the cache knows that the commit has no such file.
func (s Snapshot) provenAbsent(name string) bool {
	if isFile(s.cache.absent(s.Commit, name)) {
		return true
	}
	files := s.listing()
	_, listed := files[name]
	return files != nil && !listed
}

// listing returns the files of the commit, or nil if the cache does not list them.
func (s Snapshot) listing() map[string]struct{} {
	var tree struct {
		Version int                 `json:"format_version"`
		Files   map[string]struct{} `json:"files"`
	}
	text, err := os.ReadFile(s.cache.tree(s.Commit))
	if err != nil || json.Unmarshal(text, &tree) != nil || tree.Version != 1 {
		return nil
	}
	return tree.Files
}

// describe returns the metadata of a file that is not cached, or fs.ErrNotExist.
func (s Snapshot) describe(ctx context.Context, name string) (meta metadata, err error) {
	s.hints.mu.Lock()
	defer s.hints.mu.Unlock()
	if s.hints.absent[name] || s.provenAbsent(name) {
		return meta, fs.ErrNotExist
	}
	c, listed, marker := s.client, s.listing() != nil, s.cache.unconfirmed(s.Commit, name)
	hinted := !listed && (isFile(marker) || isFile(filepath.Join(s.Dir, ".gitattributes")))
	if c.cfg.Offline {
		err = c.offline()
	} else if err = s.hints.failure; err == nil || !hinted {
		meta, err = c.head(ctx, hinted, s.Repo, s.Commit, name)
	}
	switch {
	case err == nil, ctx.Err() != nil:
		return meta, err
	case errors.Is(err, errNoFile):
		_ = replaceFile(s.cache.absent(s.Commit, name), nil) // a read-only cache only costs this request again
		return meta, fs.ErrNotExist
	case errors.Is(err, errPlain404) && !listed && s.lacksErrorCodesLocked(ctx):
		_ = replaceFile(marker, nil)
		return meta, s.assumeAbsentLocked(name, c.endpoint.Host+" answers 404 without the hub's error code")
	case hinted:
		s.hints.failure = err
		return meta, s.assumeAbsentLocked(name, "the cache lacks it and the hub cannot be asked")
	case c.cfg.Offline && !listed:
		return meta, fmt.Errorf("%w; the model may have this file. To use just the cached files, name the folder %s as the model", err, s.Dir)
	}
	return meta, err
}

// lacksErrorCodesLocked reports whether a plain 404 is how this hub says that a file is absent, and not a fault.
func (s Snapshot) lacksErrorCodesLocked(ctx context.Context) bool {
	if !s.hints.mirror {
		_, absent := s.client.head(ctx, true, s.Repo, s.Commit, "no-such-file.json")
		_, present := s.client.head(ctx, true, s.Repo, s.Commit, "config.json")
		s.hints.mirror = errors.Is(absent, errPlain404) && present == nil
	}
	return s.hints.mirror
}

func (s Snapshot) assumeAbsentLocked(name, reason string) error {
	s.hints.absent[name] = true
	s.hints.notice.Do(func() {
		s.client.cfg.Notice(fmt.Sprintf("%s: assuming that the model has no %s, because %s; likewise for other files", Ref{Repo: s.Repo}, name, reason))
	})
	return fs.ErrNotExist
}
