// Package outfile writes a command's output files, such as models, predictions and job files. Files are replaced
// atomically, and models may also be written to S3. [Check] tests whether a path is writable before a long computation
// starts. [Guard] rejects an output that would overwrite one of the command's inputs, or a file of another [Kind].
// [Origin] keeps an existing file from being replaced by an output whose name the user did not type.
package outfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

// private is the mode of a file that only its owner may read and write.
const private = 0o600

// Check returns an error if [Replace] could not write to path. Commands call it before long computations, to fail
// early.
func Check(path string) error {
	path, inPlace, err := destination(path)
	if err != nil || inPlace {
		return err
	}
	f, err := createBeside(path, private)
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
		return "", false, usererr.Usage(fmt.Errorf("cannot write %s: it is a folder; name a file in it", path))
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
func createBeside(path string, mode os.FileMode) (*os.File, error) {
	err := os.MkdirAll(filepath.Dir(path), 0o777)
	if err == nil {
		var f *os.File
		if f, err = atomicfile.CreateTemp(filepath.Dir(path), mode); err == nil {
			return f, nil
		}
	}
	return nil, usererr.Usage(fmt.Errorf("cannot write %s: %w", path, err))
}

// Replace atomically replaces the file at path with the output of the given function, and preserves the file's owner
// and permissions. A new file obeys the umask. If Replace fails, the old file is unchanged. A special file such as a
// pipe or /dev/null is written in place instead.
func Replace(path string, write func(io.Writer) error) error {
	return replace(path, os.ModePerm, write)
}

// ReplacePrivate is like [Replace], but only the owner gets access to the file, whatever the umask or the old file
// allows.
func ReplacePrivate(path string, write func(io.Writer) error) error {
	return replace(path, private, write)
}

// replace implements Replace. The file gets no permission beyond those that are allowed.
func replace(path string, allowed os.FileMode, write func(io.Writer) error) error {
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

	old, absent := os.Stat(path) // Read the old file's owner and mode now, because the write function may rename that file.
	if absent != nil {
		f, err := createBeside(path, allowed&0o666)
		if err != nil {
			return err
		}
		return atomicfile.WriteVia(f, path, write)
	}

	// The old file may be private, so others must not be able to open the new one while it is being written.
	f, err := createBeside(path, private)
	if err != nil {
		return err
	}
	return atomicfile.WriteVia(f, path, func(w io.Writer) error {
		if err := write(w); err != nil {
			return err
		}
		keepOwner(f, old)
		return f.Chmod(allowed & old.Mode().Perm())
	})
}
