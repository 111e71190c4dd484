package blobstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// Tree is the data of a job in use, under the names that the job gives them.
type Tree struct {
	// Root is the data root of the job, for Scope.
	Root  string
	Scope *pathscope.Scope
	// Checksums are those that Scope has, for the scope of another process.
	Checksums map[string]pathscope.Checksum

	store *Store
	id    string
	dir   string
	links []string // guarded by Store.mu
}

// Open makes the files of a list readable. All must be here. The caller must close the tree;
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
	t.Root, t.Checksums = l.Root, t.checksums(l)
	t.Scope = pathscope.Below(t.dir).WithChecksums(t.Checksums)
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

// maxTreeChecksums bounds Tree.Checksums, which another process gets in one message.
const maxTreeChecksums = 1 << 17

// checksums returns what the store knows of the largest files of a list, each under its first path.
func (t *Tree) checksums(l *List) map[string]pathscope.Checksum {
	files := l.files()
	slices.SortFunc(files, func(a, b File) int { return cmp.Compare(b.Size, a.Size) })
	all, crcs := map[string]pathscope.Checksum{}, t.store.sums.of(files[:min(len(files), maxTreeChecksums)])
	for _, e := range l.Files {
		if crc, ok := crcs[e.File]; ok {
			all[filepath.Join(t.dir, filepath.FromSlash(e.Path))] = pathscope.Checksum{SHA256: e.SHA256, Size: e.Size, CRC: crc}
			delete(crcs, e.File)
		}
	}
	return all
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
