package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
)

// File is an entry in a folder that can be opened for reading.
type File struct {
	Name string // the path relative to the folder
	Open func() (io.ReadCloser, error)
	Type fs.FileMode // the type that Walk found, without following symbolic links
}

// Kind returns the file type that the file's name indicates.
func (f File) Kind() filekind.Kind { return filekind.Of(f.Name) }

// FileIn returns the File with the given name in a folder.
func FileIn(folder fs.FS, name string) File {
	return File{Name: name, Open: func() (io.ReadCloser, error) { return folder.Open(name) }}
}

// Head returns the first few bytes of the file, or nothing if it cannot be read.
func (f File) Head() []byte {
	r, err := f.Open()
	if err != nil {
		return nil
	}
	defer r.Close()
	head := make([]byte, filekind.ImageBytes)
	n, _ := io.ReadFull(r, head)
	return head[:n]
}

// IsImage reports whether the file is an image, by its name or by its content.
func (f File) IsImage() bool {
	return f.Kind().Is(filekind.Image) || filekind.Sniff(f.Head(), filekind.Image).Class != 0
}

// Walk calls the visit callback for each file, link and folder below the subfolder named by top. It skips the names for
// which the other callback returns true. The visit callback may return fs.SkipDir or fs.SkipAll.
func Walk(ctx context.Context, folder fs.FS, top string, ignored func(name string) bool, visit func(File) error) error {
	return fs.WalkDir(folder, top, func(name string, d fs.DirEntry, err error) error {
		progress.Advance(ctx)
		switch {
		case err != nil || ctx.Err() != nil || name == top:
			return cmp.Or(err, ctx.Err())
		case !ignored(name):
			file := FileIn(folder, name)
			file.Type = d.Type()
			return visit(file)
		case d.IsDir():
			return fs.SkipDir
		}
		return nil
	})
}

// List returns the sorted paths of the regular files below the given subfolder. It rejects a symbolic link to a folder,
// which could form a cycle. The caller should prefix an error with the folder's name.
func List(ctx context.Context, folder fs.FS, under string, ignored func(name string) bool) (names []string, err error) {
	under = path.Clean(under)
	passed := func(name string) bool {
		return under != "." && !strings.HasPrefix(name+"/", under+"/") && !strings.HasPrefix(under+"/", name+"/") || ignored(name)
	}
	err = Walk(ctx, folder, ".", passed, func(f File) error {
		if f.Type == fs.ModeSymlink {
			to, err := fs.Stat(folder, f.Name)
			if err != nil {
				return err
			}
			f.Type = to.Mode()
			if to.IsDir() {
				return errors.New(f.Name + " is a link to a folder; put the folder itself there, or remove it")
			}
		}

		if f.Type.IsRegular() {
			names = append(names, f.Name)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("cannot be read: %w", err)
	}
	slices.Sort(names)
	return names, nil
}

// compareNatural compares strings with their embedded numbers in numeric order, so that part-2 comes before part-10.
func compareNatural(a, b string) int {
	for a != "" && b != "" {
		restA, restB := strings.TrimLeft(a, "0123456789"), strings.TrimLeft(b, "0123456789")
		if restA == a || restB == b {
			if a[0] != b[0] {
				return cmp.Compare(a[0], b[0])
			}
			a, b = a[1:], b[1:]
			continue
		}
		x, y := strings.TrimLeft(a[:len(a)-len(restA)], "0"), strings.TrimLeft(b[:len(b)-len(restB)], "0")
		if order := cmp.Or(cmp.Compare(len(x), len(y)), strings.Compare(x, y)); order != 0 {
			return order
		}
		a, b = restA, restB
	}
	return cmp.Compare(len(a), len(b))
}
