// Package pathscope opens the files that jobs name, within the limits that an operator sets.
//
// A job names files by absolute paths, or relative to its data root. Usually these are files
// of this machine. Files that a user sent with a job lie below a folder that stands for the
// root directory of the user's machine, so that the job finds them by the same names.
//
// Files are opened with os.Root: neither ".." nor a link leads out of the directories that a
// Scope allows. The scope of a node also excludes its private files (see ForNode).
package pathscope

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

// ErrOutside means that a file is not in a directory that jobs may read here: name another
// one, or have the operator allow it.
var ErrOutside = errors.New("jobs may not read this on this machine")

// Scope says which files jobs may read and where these lie. The nil *Scope allows every file
// of this machine. A Scope never changes.
type Scope struct {
	anywhere bool     // dirs is not a limit
	dirs     []string // what may be read lies below these
	top      string   // the folder that stands for the root directory; "" is that itself
	private  *private // what may not be read even there; nil for nothing
	index    digest.Index
	upload   upload
}

// Within returns a scope for the files below some directories. If there are none, it is nil
// and allows every file.
func Within(dirs []string) (*Scope, error) {
	if len(dirs) == 0 {
		return nil, nil
	}
	s := &Scope{}
	for _, d := range dirs {
		if !filepath.IsAbs(d) {
			return nil, fmt.Errorf("%q: give an absolute path", d)
		}
		s.dirs = append(s.dirs, filepath.Clean(d))
	}
	return s, nil
}

// None returns a scope that allows no file.
func None() *Scope { return &Scope{} }

// Below returns a scope for the files below top, which stands for the root directory.
func Below(top string) *Scope { return &Scope{dirs: []string{top}, top: top} }

// Open opens the file or folder at a path that Path returned.
func (s *Scope) Open(path string) (*os.File, error) {
	if err := s.Verify(context.Background(), path); err != nil {
		return nil, err
	}
	return s.OpenUnverified(path)
}

// OpenUnverified is Open for data files, of which a job that finds its dataset in a cache reads little or nothing. Call
// Verify before their records are used.
func (s *Scope) OpenUnverified(path string) (*os.File, error) {
	f, err := s.open(path)
	if machine.KindOf(err) == machine.InvalidName { // such as a pattern, which is absent on every other system
		return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
	}
	return f, err
}

func (s *Scope) open(path string) (*os.File, error) {
	const flags = os.O_RDONLY | syscall.O_NONBLOCK // opening a named pipe would wait for a writer
	if err := s.checkPrivate(path); err != nil {
		return nil, err
	}
	if _, listed := s.uploaded(path); listed || s == nil || s.anywhere { // an upload has no links
		return os.OpenFile(path, flags, 0)
	}
	root, name, err := s.enter(path)
	if err != nil {
		return nil, err
	}
	f, err := root.OpenFile(name, flags, 0)
	return f, errors.Join(s.explain(err), root.Close())
}

// Stat describes the file or folder at a path that Path returned.
func (s *Scope) Stat(path string) (fs.FileInfo, error) {
	f, err := s.OpenUnverified(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return f.Stat()
}

// Folder returns the files below a path that Path returned. They can be read until done is
// called, as by OpenUnverified.
func (s *Scope) Folder(path string) (files fs.FS, done func() error, err error) {
	if err := s.checkPrivate(path); err != nil {
		return nil, nil, err
	}
	if s == nil || s.anywhere {
		return s.guard(os.DirFS(path), path), func() error { return nil }, nil
	}
	root, name, err := s.enter(path)
	if err != nil {
		return nil, nil, err
	}
	if s.Sent() { // an upload has no links, so its files need not be opened through all folders above
		if inner, err := root.OpenRoot(name); err == nil {
			return inner.FS(), inner.Close, root.Close()
		}
	}
	if files, err = fs.Sub(root.FS(), filepath.ToSlash(name)); err != nil {
		return nil, nil, errors.Join(err, root.Close())
	}
	return s.guard(files, path), root.Close, nil
}

// enter opens the directory that holds a path and may be read.
func (s *Scope) enter(path string) (root *os.Root, name string, err error) {
	for _, dir := range s.dirs {
		if name, err = filepath.Rel(dir, path); err == nil && filepath.IsLocal(name) {
			root, err = os.OpenRoot(dir)
			return root, name, err
		}
	}
	return nil, "", s.outside(path)
}

func (s *Scope) outside(path string) error {
	if len(s.dirs) == 0 {
		return fmt.Errorf("%s: %w; upload it, or ask the operator to list its directory in --data-roots", path, ErrOutside)
	}
	return fmt.Errorf("%s: %w; the operator allows %s", path, ErrOutside, strings.Join(s.dirs, ", "))
}

// explain says what an error of os.Root means.
func (s *Scope) explain(err error) error {
	var path *fs.PathError
	if errors.As(err, &path) && strings.Contains(path.Err.Error(), "escapes") {
		return s.outside(path.Path + " leads to another directory")
	}
	return err
}

// Sent reports whether the files are those that a user sent, and not files of this machine.
func (s *Scope) Sent() bool { return s != nil && s.top != "" }
