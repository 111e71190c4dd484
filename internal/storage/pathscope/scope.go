// Package pathscope opens the files that jobs refer to, within the limits that an operator has set.
//
// A job refers to files by absolute paths, or by paths relative to its data root. Usually these are files on the local
// machine. If the user uploaded files with the job, they are placed below a directory that stands in for the root
// directory of the user's machine. The job then finds them under the same paths.
//
// Files are opened with os.Root, so neither ".." nor a symbolic link can escape the directories that a [Scope] allows.
// The scope on a coordinator or worker also excludes that node's private files (see [ForNode]).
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

// ErrOutside means that a file is outside the directories that jobs may read on this machine. Use another file, or ask
// the operator to allow its directory.
var ErrOutside = errors.New("jobs may not read this path on this machine")

// Scope defines which files a job may read, and maps the job's paths to local ones. A nil *Scope allows every file on
// this machine. A Scope is immutable.
type Scope struct {
	anywhere bool     // anywhere is true if files may be read in any directory, not only below the directories listed in dirs.
	dirs     []string // dirs lists the directories below which files may be read.
	top      string   // top is the local directory that stands in for the root directory of an upload. It is empty for local files.
	private  *private // private holds the files that may never be read, or is nil if there are none.
	index    digest.Index
	upload   upload
}

// Within returns a scope that allows the files below the given directories. If there are no directories, it returns a
// nil scope, which allows every file.
func Within(dirs []string) (*Scope, error) {
	if len(dirs) == 0 {
		return nil, nil
	}
	s := &Scope{}
	for _, d := range dirs {
		if !filepath.IsAbs(d) {
			return nil, fmt.Errorf("%q is a relative path: give an absolute path", d)
		}
		s.dirs = append(s.dirs, filepath.Clean(d))
	}
	return s, nil
}

// None returns a scope that allows no file.
func None() *Scope { return &Scope{} }

// Below returns a scope for uploaded files. The given local directory stands in for the root directory of the machine
// that sent them.
func Below(top string) *Scope { return &Scope{dirs: []string{top}, top: top} }

// Open opens a file or directory, given a path returned by [Scope.Path]. It first verifies the checksum of an uploaded
// file.
func (s *Scope) Open(path string) (*os.File, error) {
	if err := s.Verify(context.Background(), path); err != nil {
		return nil, err
	}
	return s.OpenUnverified(path)
}

// OpenUnverified is like Open, but does not verify uploaded files. It is meant for data files, which a job may barely
// read if its prepared dataset is cached. Call Verify before using any records from the file.
func (s *Scope) OpenUnverified(path string) (*os.File, error) {
	f, err := s.open(path)
	// Windows rejects names such as glob patterns as invalid. Report them as missing, as other systems do.
	if machine.KindOf(err) == machine.InvalidName {
		return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
	}
	return f, err
}

func (s *Scope) open(path string) (*os.File, error) {
	// Without O_NONBLOCK, opening a named pipe would block until it has a writer.
	const flags = os.O_RDONLY | syscall.O_NONBLOCK
	if err := s.checkPrivate(path); err != nil {
		return nil, err
	}
	// An uploaded file can be opened directly, because an upload contains no symbolic links.
	if _, listed := s.uploaded(path); listed || s == nil || s.anywhere {
		return os.OpenFile(path, flags, 0)
	}
	root, name, err := s.enter(path)
	if err != nil {
		return nil, err
	}
	f, err := root.OpenFile(name, flags, 0)
	return f, errors.Join(s.explain(err), root.Close())
}

// Stat returns the FileInfo of a file or directory, given a path returned by [Scope.Path].
func (s *Scope) Stat(path string) (fs.FileInfo, error) {
	f, err := s.OpenUnverified(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return f.Stat()
}

// Folder returns a file system for a directory, given a path returned by [Scope.Path]. The files can be read until the
// caller calls the returned done function. As with OpenUnverified, uploaded files are not verified.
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
	// An upload contains no symbolic links, so use the directory itself as the root. That avoids walking through all
	// parent directories for each file.
	if s.Sent() {
		if inner, err := root.OpenRoot(name); err == nil {
			return inner.FS(), inner.Close, root.Close()
		}
	}
	if files, err = fs.Sub(root.FS(), filepath.ToSlash(name)); err != nil {
		return nil, nil, errors.Join(err, root.Close())
	}
	return s.guard(files, path), root.Close, nil
}

// enter finds the allowed directory that contains path, and opens it as an os.Root. It also returns path relative to
// that directory.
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
	return fmt.Errorf("%s: %w; the operator allows only %s", path, ErrOutside, strings.Join(s.dirs, ", "))
}

// explain converts the os.Root error for a path that escapes its directory to an ErrOutside.
func (s *Scope) explain(err error) error {
	var path *fs.PathError
	if errors.As(err, &path) && strings.Contains(path.Err.Error(), "escapes") {
		return s.outside(path.Path + " (which leads to another directory)")
	}
	return err
}

// Sent reports whether the scope contains files that a user uploaded, as opposed to this machine's own files.
func (s *Scope) Sent() bool { return s != nil && s.top != "" }
