package datafile

import (
	"cmp"
	"context"
	"errors"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
)

// Inventory returns e's root directory and scope in the form that package inventory uses.
func (e Dir) Inventory() inventory.Root { return inventory.Root{Dir: e.Root, Scope: e.Scope} }

// Placed wraps an error from package inventory in an *Error with the given job field and file name. It returns nil if
// err is nil.
func Placed(field, name string, err error) error {
	if err == nil {
		return nil
	}
	return &Error{Path: field, File: name, Msg: err.Error(), Err: err}
}

// TableFiles returns the files that make up a table or a text. name may be a single file, a folder or a glob pattern.
func (e Dir) TableFiles(ctx context.Context, field, name string) ([]inventory.TableFile, error) {
	if e.Copied != "" {
		return []inventory.TableFile{{Name: name}}, nil
	}
	files, err := inventory.Tables(ctx, e.Inventory(), name)
	return files, Placed(field, name, err)
}

// Folder identifies a folder to read. Field is the job field that refers to it, Name is its path as written in the job,
// and Under is an optional subfolder.
type Folder struct{ Field, Name, Under string }

// Walk calls visit for each file of a folder, in the order of the files' paths.
func (e Dir) Walk(ctx context.Context, at Folder, ignored func(string) bool, visit func(inventory.File) error) error {
	folder, done, err := e.Scope.Folder(e.Resolve(at.Name))
	if err != nil {
		return Placed(at.Field, at.Name, err)
	}

	names, err := inventory.List(ctx, folder, at.Under, ignored)
	err = Placed(at.Field, at.Name, err)
	for i := 0; i < len(names) && err == nil; i++ {
		progress.Advance(ctx)
		err = cmp.Or(visit(inventory.FileIn(folder, names[i])), ctx.Err())
	}
	return errors.Join(err, done())
}

// IsFolder reports whether name, a path as written in the job, is a folder.
func (e Dir) IsFolder(name string) bool { return e.Copied == "" && e.Inventory().IsFolder(name) }
