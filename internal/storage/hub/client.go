package hub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

var (
	// ErrUnavailable means that something is not cached and the hub cannot be reached, or that the
	// client is offline. Try again with a connection.
	ErrUnavailable = errors.New("the model hub is unavailable")
	// ErrAccess means that the model is gated or private, or that the token is invalid. Supply a
	// token that has access.
	ErrAccess = errors.New("access denied")
	// ErrNotFound means that the model or the revision does not exist. Correct the name.
	ErrNotFound = errors.New("not found")
)

// Client downloads from one hub into one cache. It is safe for concurrent use.
type Client struct {
	cfg      Config
	endpoint *url.URL
	symlink  func(target, name string) error
	sleep    func(context.Context, time.Duration) error

	rejection sync.Once // rejection ensures that the notice about a rejected access token is shown only once.
}

// New returns a client. It touches neither the network nor the disk.
func New(cfg Config) (*Client, error) {
	cfg = cfg.withDefaults()
	if cfg.CacheDir == "" {
		return nil, errors.New("neither the home nor the temporary folder can hold the model cache: set HF_HOME to a writable folder")
	}
	endpoint, err := url.Parse(cfg.Endpoint)
	if err != nil || endpoint.Host == "" || endpoint.Scheme != "http" && endpoint.Scheme != "https" {
		return nil, errors.New("HF_ENDPOINT must be a URL such as https://huggingface.co")
	}
	return &Client{cfg: cfg, endpoint: endpoint, symlink: os.Symlink, sleep: ctxtime.Sleep}, nil
}

// Snapshot gives access to the files of a Hugging Face model at one commit. [Client.Resolve] returns it.
type Snapshot struct {
	Repo   string // "owner/name"
	Commit string // 40 or 64 hex digits
	Dir    string // the folder in which fetched files appear

	client *Client
	cache  repoCache
	hints  *hints
}

// Ref returns the reference that is pinned to the snapshot's commit.
func (s Snapshot) Ref() Ref { return Ref{Repo: s.Repo, Revision: s.Commit} }

// Resolve pins a model reference to a commit. It needs no network if the reference is a commit that is already cached.
// If the hub is unreachable or denies access, a branch or tag resolves to the commit that it last pointed to, and the
// user gets a notice.
func (c *Client) Resolve(ctx context.Context, ref Ref) (Snapshot, error) {
	if !ref.valid() {
		return Snapshot{}, invalidRef(ref.String())
	}
	cache, revision := newRepoCache(c.cfg.CacheDir, ref.Repo), cmp.Or(ref.Revision, "main")
	known := &hints{absent: map[string]bool{}}
	at := func(commit string) Snapshot {
		return Snapshot{Repo: ref.Repo, Commit: commit, Dir: cache.snapshot(commit), client: c, cache: cache, hints: known}
	}
	cached, ok := cache.commit(revision)
	if ok && (c.cfg.Offline || cached == revision) {
		return at(cached), nil
	}
	if c.cfg.Offline {
		return Snapshot{}, fmt.Errorf("%s: %w", ref, c.offline())
	}
	meta, err := c.head(ctx, ok, ref.Repo, revision, "config.json")
	switch {
	case ok && err != nil && ctx.Err() == nil && !errors.Is(err, errNoFile) && !errors.Is(err, errNoRevision):
		c.cfg.Notice(fmt.Sprintf("%s: using the cached commit %s, because %v", ref, cached, err))
		known.failure = err
		return at(cached), nil
	case errors.Is(err, errPlain404), errors.Is(err, errNoFile) && meta.commit == "":
		return Snapshot{}, fmt.Errorf("%s: %w: there is no such model or revision, or it has no config.json; check the name", ref, ErrNotFound)
	case err != nil && !errors.Is(err, errNoFile):
		return Snapshot{}, fmt.Errorf("%s: %w", ref, err)
	}
	if err := cache.setCommit(revision, meta.commit); err != nil {
		return Snapshot{}, fmt.Errorf("%s: cannot write to the model cache (set HF_HOME to use another folder): %w", ref, err)
	}
	return at(meta.commit), nil
}

func (c *Client) offline() error {
	return fmt.Errorf("%w: HF_HUB_OFFLINE or TRANSFORMERS_OFFLINE is set, and the file is not in the cache %s; unset the variable to download it", ErrUnavailable, c.cfg.CacheDir)
}

// Fetch returns the local path of one of the snapshot's files, and downloads the file if it is not cached. The name is
// slash-separated and must stay within the snapshot.
//
// The error matches fs.ErrNotExist only if the commit has no such file. It does not match if the file's existence is
// unknown, for example when the client is offline and the file is not cached.
func (s Snapshot) Fetch(ctx context.Context, name string) (string, error) {
	if err := s.checkName(name); err != nil {
		return "", err
	}
	path := filepath.Join(s.Dir, name)
	if err := s.fetch(ctx, name, path); err != nil {
		return "", fmt.Errorf("%s: %s: %w", s.Ref(), name, err)
	}
	return path, nil
}

func (s Snapshot) checkName(name string) error {
	if !localName(name) {
		return fmt.Errorf("%s: the file name %q is not a path inside the model's folder", s.Ref(), name)
	}
	return nil
}

func (s Snapshot) fetch(ctx context.Context, name, path string) error {
	if isFile(path) {
		return checkBlob(ctx, path)
	}
	meta, err := s.describe(ctx, name)
	if err != nil {
		return err
	}
	err = s.store(ctx, name, path, meta)
	// A local path disappeared. Hide fs.ErrNotExist, or the caller would conclude that the model has no such file.
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the cache changed during the download; try again: %v", err)
	}
	return err
}
