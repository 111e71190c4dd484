package blobstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// Tree is a temporary directory of hard links, in which a job can read its uploaded files under their original paths.
// Where the file system refuses a link, the tree has a copy.
type Tree struct {
	// Root is the directory against which the job's relative paths are resolved. It is not a local path: Scope maps it
	// to one.
	Root  string
	Scope *pathscope.Scope
	// List is the local path of the JSON file that lists the tree's files. Another process passes it to [TreeScope] to
	// read them.
	List string

	store *Store
	id    string
	dir   string
	links []string // guarded by Store.mu
}

// Open creates a Tree for the file list with the given id. The store must have all of the files, and the tree's Scope
// assumes that they are intact. The files are protected from eviction until the caller closes the tree.
func (s *Store) Open(ctx context.Context, id string) (*Tree, error) {
	s.repair(nil)
	t := &Tree{store: s, id: id}
	s.mu.Lock()
	s.open[t] = true
	s.mu.Unlock()
	if err := t.link(ctx); err != nil {
		t.Close()
		return nil, fmt.Errorf("cannot open the uploaded files %s: %w", id, err)
	}
	return t, nil
}

func (t *Tree) link(ctx context.Context) (err error) {
	l, err := t.store.list(t.id)
	if err != nil {
		return err
	}
	if t.dir, err = os.MkdirTemp(t.store.path("trees", ""), "job-*"); err != nil {
		return err
	}
	list, _ := ListFile(t.id) // This cannot fail, because the id was already parsed above.
	t.Root, t.List = l.Root, t.store.path("files", list.SHA256)
	t.Scope = pathscope.Below(t.dir).WithIndex(t.store.index()).WithUpload(l.sumsBelow(t.dir), true)
	last, copies := "", map[File]string{}
	for _, e := range l.Files {
		if err := ctx.Err(); err != nil {
			return err
		}
		progress.Advance(ctx)

		path := filepath.Join(t.dir, filepath.FromSlash(e.Path))
		if dir := filepath.Dir(path); dir != last {
			if err := os.MkdirAll(dir, 0o700); err != nil {
				return err
			}
			last = dir
		}
		from := cmp.Or(copies[e.File], t.store.path("files", e.SHA256))
		err := os.Link(from, path)
		// Some file systems refuse hard links, and all limit their number, which label files with the same content can
		// reach. Make a copy then, and link further duplicates to that copy.
		if err != nil {
			copies[e.File], err = path, copyFile(ctx, from, path)
		}
		if err != nil {
			return err
		}
		if t.store.Disposable {
			t.store.mu.Lock()
			t.links = append(t.links, path)
			t.store.mu.Unlock()
		}
	}
	return nil
}

// copyFile copies a file in pieces, so that a large one shows progress and can be interrupted.
func copyFile(ctx context.Context, from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	for err == nil {
		_, err = io.CopyN(out, in, syncBytes)
		progress.Advance(ctx)
		err = cmp.Or(err, ctx.Err())
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return errors.Join(err, out.Close())
}

// TreeScope lets another process read the files of a [Tree], given the tree's Dir and List. The returned scope verifies
// the files that are used.
func TreeScope(dir, list string, index digest.Index) (*pathscope.Scope, error) {
	l, err := readList(list)
	if err != nil {
		return nil, fmt.Errorf("cannot read the list of uploaded files: %w", err)
	}
	return pathscope.Below(dir).WithIndex(index).WithUpload(l.sumsBelow(dir), false), nil
}

// sumsBelow returns the hash and size of each listed file, keyed by the file's local path in a tree rooted at dir.
func (l *List) sumsBelow(dir string) map[string]digest.Sum {
	sums := make(map[string]digest.Sum, len(l.Files))
	for _, e := range l.Files {
		sums[filepath.Join(dir, filepath.FromSlash(e.Path))] = digest.Sum{SHA256: e.SHA256, Size: e.Size}
	}
	return sums
}

// Dir returns the local directory that holds the tree's hard links.
func (t *Tree) Dir() string { return t.dir }

// Local strips the prefix of the tree's temporary directory from the paths in a message. The user then sees the paths
// that the files had on the machine that sent them.
func (t *Tree) Local(message string) string { return strings.ReplaceAll(message, t.dir, "") }

// Close deletes the tree's hard links, and allows its files to be evicted again. It must be called exactly once.
func (t *Tree) Close() error {
	t.store.mu.Lock()
	t.checkLocked()
	delete(t.store.open, t)
	t.store.mu.Unlock()
	if t.dir == "" {
		return nil
	}
	return os.RemoveAll(t.dir)
}
