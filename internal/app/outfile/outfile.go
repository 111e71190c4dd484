// Package outfile writes a command's output files, such as models, predictions and job files. Files are replaced
// atomically, and models may also be written to S3. [Check] tests whether a path is writable before a long computation
// starts. [Guard] rejects an output that would overwrite one of the command's inputs.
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

// Check returns an error if [Replace] could not write to path. Commands call it before long computations, to fail
// early.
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

// destination resolves symbolic links in path, so that Replace replaces the target and not the link. inPlace is true
// for special files such as /dev/null, which must be written directly instead of being replaced. A directory is an
// error.
func destination(path string) (file string, inPlace bool, err error) {
	info, err := os.Stat(path)
	if err == nil && info.IsDir() || path != "" && os.IsPathSeparator(path[len(path)-1]) {
		return "", false, usererr.Usage(fmt.Errorf("write %s: it is a folder; name a file in it", path))
	}
	if err != nil { // Usually the file does not exist yet. createBeside reports any other problem.
		return path, false, nil
	}
	if file, err = filepath.EvalSymlinks(path); err != nil {
		// The target has no path, as with a pipe, so keep the original path.
		file = path
	}
	return file, !info.Mode().IsRegular(), nil
}

// createBeside creates a temporary file in the same directory as path. It creates the directory if necessary.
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

// Replace atomically replaces the file at path with the output of the given function, and preserves the file's owner
// and permissions. If it fails, the old file is unchanged. A special file such as a pipe or /dev/null is written in
// place instead.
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
	old, absent := os.Stat(path) // Read the old file's owner and mode now, because the write function may rename that file.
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
