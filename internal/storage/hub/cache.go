package hub

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// repoCache is the part of the cache that belongs to one model.
type repoCache struct{ dir, locks string }

func newRepoCache(root, repo string) repoCache {
	folder := "models--" + strings.ReplaceAll(repo, "/", "--")
	return repoCache{dir: filepath.Join(root, folder), locks: filepath.Join(root, ".locks", folder)}
}

func (r repoCache) snapshot(commit string) string { return filepath.Join(r.dir, "snapshots", commit) }
func (r repoCache) blob(checksum string) string   { return filepath.Join(r.dir, "blobs", checksum) }
func (r repoCache) ref(revision string) string    { return filepath.Join(r.dir, "refs", revision) }

func (r repoCache) absent(commit, name string) string {
	return filepath.Join(r.dir, ".no_exist", commit, name)
}

func (r repoCache) unconfirmed(commit, name string) string {
	return filepath.Join(r.dir, ".no_exist_unconfirmed", commit, name)
}

func (r repoCache) tree(commit string) string { return filepath.Join(r.dir, "trees", commit+".json") }

// commit looks up a revision in the cache. It returns the commit, and reports whether that commit has a snapshot
// directory.
func (r repoCache) commit(revision string) (string, bool) {
	if !hashPattern.MatchString(revision) {
		stored, _ := os.ReadFile(r.ref(revision)) // Ignore the error: an unreadable file is treated as missing.
		revision = strings.TrimSpace(string(stored))
	}
	_, err := os.Stat(r.snapshot(revision))
	return revision, err == nil && hashPattern.MatchString(revision)
}

// setCommit creates the snapshot directory for a commit, and points the revision to it. It writes nothing if the cache
// is already up to date, so it also works with a read-only cache.
func (r repoCache) setCommit(revision, commit string) error {
	if err := os.MkdirAll(r.snapshot(commit), 0o777); err != nil {
		return err
	}
	if stored, _ := r.commit(revision); stored == commit {
		return nil
	}
	return replaceFile(r.ref(revision), []byte(commit))
}

// lock acquires the lock for downloading the file with the given checksum. If another process holds the lock, it calls
// the callback once to report the wait, and blocks until the lock is free.
func (r repoCache) lock(ctx context.Context, checksum string, waiting func()) (io.Closer, error) {
	if err := os.MkdirAll(r.locks, 0o777); err != nil {
		return nil, err
	}
	for first := true; ; first = false {
		lock, err := filelock.TryLock(filepath.Join(r.locks, checksum+".lock"))
		if !errors.Is(err, filelock.ErrLocked) {
			return lock, err
		}
		if first {
			waiting()
		}
		if err := ctxtime.Sleep(ctx, 50*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// link makes a cached blob appear at path, normally as a symlink. Where symlinks are not available, a freshly
// downloaded blob is moved to path. An older blob is copied instead, because other snapshots may link to it.
func (c *Client) link(blob, path string, fresh bool) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return err
	}
	target, err := filepath.Rel(filepath.Dir(path), blob)
	if err != nil {
		return err
	}
	_ = os.Remove(path) // Remove any dangling symlink. Usually there is nothing to remove.
	// Check the result, because Wine reports success without creating a link.
	if c.symlink(target, path) == nil && isFile(path) {
		return nil
	}
	if fresh {
		return atomicfile.Rename(blob, path)
	}
	source, err := os.Open(blob)
	if err != nil {
		return err
	}
	defer source.Close()
	return atomicfile.Write(path, func(w io.Writer) error {
		_, err := io.Copy(w, source)
		return err
	})
}

// replaceFile writes a small file atomically, even if other processes write it at the same time.
func replaceFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return err
	}
	tmp, err := atomicfile.CreateTemp(filepath.Dir(path), 0o666)
	if err != nil {
		return err
	}
	return atomicfile.WriteVia(tmp, path, atomicfile.Bytes(data))
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}
