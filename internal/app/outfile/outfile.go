// Package outfile writes the files that a user has asked for: models, predictions and job files. A file
// is replaced atomically, and its path can be checked before a long computation. Models may also go to S3.
// Guard refuses an output that is one of the command's inputs.
package outfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// Check returns an error if replaceFile could not write to path. Commands call it before
// long computations.
func Check(path string) error {
	path, inPlace, err := destination(path)
	if err != nil || inPlace {
		return err
	}
	f, err := createBeside(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// destination follows links, so that replaceFile replaces the file and not the link. inPlace is set
// for anything but a regular file, such as /dev/null: it must be written to, not replaced. A
// directory is an error.
func destination(path string) (file string, inPlace bool, err error) {
	info, err := os.Stat(path)
	if err == nil && info.IsDir() || path != "" && os.IsPathSeparator(path[len(path)-1]) {
		return "", false, usererr.Usage(fmt.Errorf("write %s: it is a folder; name a file in it", path))
	}
	if err != nil { // usually a new file; createBeside reports other errors
		return path, false, nil
	}
	if file, err = filepath.EvalSymlinks(path); err != nil { // something without a name, such as a pipe
		file = path
	}
	return file, !info.Mode().IsRegular(), nil
}

// createBeside creates a temporary file in the folder of path, and the folder if necessary.
func createBeside(path string) (*os.File, error) {
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err == nil {
		var f *os.File
		if f, err = os.CreateTemp(filepath.Dir(path), ".lockstep-*"); err == nil {
			return f, nil
		}
	}
	return nil, usererr.Usage(fmt.Errorf("write %s: %w", path, err))
}

// Replace replaces the file at path by the output of write, and keeps its owner and permissions. If that
// fails, the old file is unchanged.
func Replace(path string, write func(io.Writer) error) error {
	path, inPlace, err := destination(path)
	if err != nil {
		return err
	}
	if inPlace {
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return usererr.Usage(err)
		}
		return errors.Join(write(f), f.Close())
	}
	f, err := createBeside(path)
	if err != nil {
		return err
	}
	old, absent := os.Stat(path) // write may rename it
	return atomicfile.WriteVia(f, path, func(w io.Writer) error {
		if err := write(w); err != nil {
			return err
		}
		if absent != nil {
			return f.Chmod(0o644)
		}
		keepOwner(f, old)
		return f.Chmod(old.Mode().Perm())
	})
}
