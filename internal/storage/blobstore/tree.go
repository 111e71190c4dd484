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

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// Tree is the data of a job in use, under the names that the job gives them.
type Tree struct {
	// Root is the data root of the job, for Scope.
	Root  string
	Scope *pathscope.Scope
	// List is the path of the list of the files, for TreeScope.
	List string

	store *Store
	id    string
	dir   string
	links []string // guarded by Store.mu
}

// Open makes the files of a list readable. All must be here, and Scope takes them for intact. The caller must close the tree;
// until then the store keeps them.
func (s *Store) Open(ctx context.Context, id string) (*Tree, error) {
	s.repair(nil)
	t := &Tree{store: s, id: id}
	s.mu.Lock()
	s.open[t] = true
	s.mu.Unlock()
	if err := t.link(ctx); err != nil {
		t.Close()
		return nil, fmt.Errorf("upload %s: %w", id, err)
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
	list, _ := ListFile(t.id) // it was parsed above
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
		if machine.KindOf(err) == machine.TooManyLinks { // files of labels are often equal
			copies[e.File], err = path, copyFile(from, path)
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

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

// TreeScope returns the scope of a Tree for another process, given its Dir and List. It verifies the files that are used.
func TreeScope(dir, list string, index digest.Index) (*pathscope.Scope, error) {
	l, err := readList(list)
	if err != nil {
		return nil, fmt.Errorf("the list of the upload: %w", err)
	}
	return pathscope.Below(dir).WithIndex(index).WithUpload(l.sumsBelow(dir), false), nil
}

// sumsBelow returns the hashes and lengths of the files by their paths in a tree.
func (l *List) sumsBelow(dir string) map[string]digest.Sum {
	sums := make(map[string]digest.Sum, len(l.Files))
	for _, e := range l.Files {
		sums[filepath.Join(dir, filepath.FromSlash(e.Path))] = digest.Sum{SHA256: e.SHA256, Size: e.Size}
	}
	return sums
}

// Dir returns the directory of Scope.
func (t *Tree) Dir() string { return t.dir }

// Local returns a message with the paths as on the machine that sent the files.
func (t *Tree) Local(message string) string { return strings.ReplaceAll(message, t.dir, "") }

// Close removes the names. It must be called once.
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
