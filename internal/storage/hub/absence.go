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

// Optional files such as modules.json change what a model computes. A file that is not cached is therefore treated as
// absent only if there is evidence of one of two kinds:
//
//   - Proof: the hub answered EntryNotFound, now or earlier (.no_exist), or the file is missing from
//     the commit's listing that huggingface_hub has cached (trees).
//   - A hint: a mirror answered with a plain 404, and it also does so for a name that no model has.
//     Alternatively, the cached snapshot contains .gitattributes, which suggests that it is complete,
//     because only a download of the whole repository fetches that file.
//
// The user gets a notice whenever a hint is relied on. A hint left by an earlier process is used only if the hub cannot
// be reached.

// hints records what the downloads of one model commit have found out: which files are probably missing, and how the
// Hugging Face server behaves.
type hints struct {
	notice sync.Once

	mu      sync.Mutex      // guards the fields below
	absent  map[string]bool // absent is the set of files that are assumed not to exist, without proof.
	mirror  bool            // mirror is true if the hub is a mirror that answers 404 without an error code.
	failure error           // failure is the error that made the hub unusable, or nil.
}

// provenAbsent reports whether the cache holds proof that the commit has no file of this name.
func (s Snapshot) provenAbsent(name string) bool {
	if isFile(s.cache.absent(s.Commit, name)) {
		return true
	}
	files := s.listing()
	_, listed := files[name]
	return files != nil && !listed
}

// listing returns the names of all files in the commit, or nil if huggingface_hub has not cached that listing.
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

// describe asks the hub for the metadata of a file that is not cached. It returns fs.ErrNotExist if the file is known
// or assumed not to exist.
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
		// Ignore the error: with a read-only cache, the request is simply repeated next time.
		_ = replaceFile(s.cache.absent(s.Commit, name), nil)
		return meta, fs.ErrNotExist
	case errors.Is(err, errPlain404) && !listed && s.lacksErrorCodesLocked(ctx):
		_ = replaceFile(marker, nil)
		return meta, s.assumeAbsentLocked(name, c.endpoint.Host+" answers 404 without the hub's error code")
	case hinted:
		s.hints.failure = err
		return meta, s.assumeAbsentLocked(name, "it is not in the cache and the hub cannot be reached")
	case c.cfg.Offline && !listed:
		return meta, fmt.Errorf("%w. To skip this file and use only the cached ones, give the folder %s as the model", err, s.Dir)
	}
	return meta, err
}

// lacksErrorCodesLocked reports whether the hub is a mirror that answers a request for a missing file with a 404 that
// has no Hugging Face error code. On any other hub, such a response indicates a server problem. To find out, it
// requests one file that cannot exist and one that must.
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
		s.client.cfg.Notice(fmt.Sprintf("%s: assuming that the model has no %s, because %s; the same applies to other missing files", Ref{Repo: s.Repo}, name, reason))
	})
	return fs.ErrNotExist
}
