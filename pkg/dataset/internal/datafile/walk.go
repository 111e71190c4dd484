package datafile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
)

// Entry is a file of a folder.
type Entry struct {
	Name string // within the folder
	Open func() (io.ReadCloser, error)
}

// Head returns how the file begins, or nothing if it cannot be read.
func (f Entry) Head() []byte {
	r, err := f.Open()
	if err != nil {
		return nil
	}
	defer r.Close()
	head := make([]byte, imagefile.HeadBytes)
	n, _ := io.ReadFull(r, head)
	return head[:n]
}

// WalkFolder visits the files of a folder in the order of their paths.
func WalkFolder(ctx context.Context, at Folder, root fs.FS, ignored func(string) bool, visit func(Entry) error) error {
	var names []string
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case meets(name, at.Under) && !ignored(name):
		case d.IsDir():
			return fs.SkipDir
		default:
			return nil
		}
		progress.Advance(ctx)
		regular, err := isFile(root, name, d)
		if regular {
			names = append(names, name)
		}
		return errors.Join(err, ctx.Err())
	})
	if err != nil {
		return &Error{Path: at.Field, File: at.Name, Msg: "cannot be read: " + err.Error(), Err: err}
	}
	slices.Sort(names)
	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return err
		}
		progress.Advance(ctx)
		if err := visit(Entry{name, func() (io.ReadCloser, error) { return root.Open(name) }}); err != nil {
			return err
		}
	}
	return nil
}

// meets reports whether name is on the way to under, or below it.
func meets(name, under string) bool {
	under = path.Clean(under)
	return name == "." || under == "." || strings.HasPrefix(name+"/", under+"/") || strings.HasPrefix(under+"/", name+"/")
}

// isFile reports whether an entry of a folder is a file or a link to one. A link to a
// folder is refused: it may lead back to where it is.
func isFile(root fs.FS, name string, d fs.DirEntry) (bool, error) {
	if d.Type() != fs.ModeSymlink {
		return d.Type().IsRegular(), nil
	}
	to, err := fs.Stat(root, name)
	if err != nil {
		return false, err
	}
	if to.IsDir() {
		return false, fmt.Errorf("%s is a link to a folder; put the folder itself there, or remove it", name)
	}
	return to.Mode().IsRegular(), nil
}

// Folder names a folder as the job does, and the subfolder to read.
type Folder struct{ Field, Name, Under string }
