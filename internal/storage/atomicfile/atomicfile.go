// Package atomicfile replaces files atomically: it writes a temporary file next to the
// destination and renames it into place, so readers see all of the old content or all of the new.
//
// A durable write also survives a power failure once it has returned:
//
//	write the temporary file -> fsync -> rename -> fsync the directory
//
// This is the only package of the module that calls os.Rename.
package atomicfile

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
)

// TempSuffix is the suffix of temporary file names. A crash may leave such a file behind, and the next write to the
// same path overwrites it.
const TempSuffix = ".partial"

// busyTimeout bounds the wait for other programs to close a file on Windows.
const busyTimeout = 2 * time.Second

// A large file is synced in the background while it is being written. Its size is checked every syncInterval, and it is
// synced whenever it has grown by syncBytes.
const (
	syncBytes    = 16 << 20
	syncInterval = 20 * time.Millisecond
)

// Write durably replaces the file at path with the output of the write callback. If the callback fails or the disk is
// full, the old file is unchanged and no temporary file remains. Concurrent writes to the same path are not allowed.
// The new file obeys the umask, and gives others no permission that the old file denied them.
func Write(path string, write func(io.Writer) error) error { return writeTemp(path, write, true) }

// WriteUnsynced is like [Write], but skips fsync. Use it for files that may be lost in a power failure.
func WriteUnsynced(path string, write func(io.Writer) error) error {
	return writeTemp(path, write, false)
}

// WriteVia is like [Write], but uses a temporary file that the caller has created, for example under a unique name.
// That file must be in the same directory as path. WriteVia closes it, and removes it after an error.
func WriteVia(tmp *os.File, path string, write func(io.Writer) error) error {
	return commit(tmp, path, write, true)
}

// CreateTemp creates a hidden file with a unique name in dir, for [WriteVia]. Unlike os.CreateTemp, it gives the file
// the given mode, less the umask.
func CreateTemp(dir string, mode fs.FileMode) (*os.File, error) {
	return os.OpenFile(filepath.Join(dir, ".lockstep-"+rand.Text()+TempSuffix), os.O_RDWR|os.O_CREATE|os.O_EXCL, mode)
}

// WritePrivate durably replaces a file, and makes it readable only by its owner. Several processes may write the same
// path at once.
func WritePrivate(path string, content []byte) error {
	tmp, err := os.CreateTemp(filepath.Dir(path), "*"+TempSuffix)
	if err != nil {
		return err
	}
	return commit(tmp, path, Bytes(content), true)
}

// Bytes returns a callback for [Write] that writes the given data.
func Bytes(data []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	}
}

func writeTemp(path string, write func(io.Writer) error, sync bool) error {
	mode := fs.FileMode(0o666)
	if old, err := os.Stat(path); err == nil {
		// The owner keeps write permission, so that the next write can truncate a leftover temporary file.
		mode &= old.Mode().Perm() | 0o200
	}
	tmp, err := os.OpenFile(path+TempSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	return commit(tmp, path, write, sync)
}

func commit(tmp *os.File, path string, write func(io.Writer) error, sync bool) error {
	var err error
	if !sync {
		err = write(tmp)
	} else if err = writeSyncing(tmp, write); err == nil {
		err = tmp.Sync()
	}
	if closeErr := tmp.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = Rename(tmp.Name(), path)
	}
	if err != nil {
		_ = os.Remove(tmp.Name()) // Ignore the error: a leftover temporary file is never read.
		return err
	}
	if !sync {
		return nil
	}
	return SyncDir(filepath.Dir(path))
}

// writeSyncing calls write, and syncs the file periodically in the background, so that disk I/O overlaps with producing
// the data.
func writeSyncing(f *os.File, write func(io.Writer) error) (err error) {
	written, failed := make(chan struct{}), make(chan error, 1)
	go func() { failed <- syncUntil(f, written) }()
	defer func() {
		close(written)
		// Report a failed background sync now, because a later fsync would not return the error again.
		err = cmp.Or(err, <-failed)
	}()
	return write(f)
}

func syncUntil(f *os.File, written <-chan struct{}) error {
	tick := time.NewTicker(syncInterval)
	defer tick.Stop()
	for synced := int64(0); ; {
		select {
		case <-written:
			return nil
		case <-tick.C:
		}
		if info, err := f.Stat(); err == nil && info.Size() >= synced+syncBytes {
			if err := f.Sync(); err != nil {
				return err
			}
			synced = info.Size()
		}
	}
}

// Rename moves a finished file or directory into place. Call SyncDir afterwards if the new name must be durable. If the
// destination is an existing directory, the error is [fs.ErrExist]. On Windows, Rename retries while the file is busy
// (see [WhileBusy]).
func Rename(from, to string) error {
	return WhileBusy(func() error { return rename(from, to) })
}

// Open is like os.Open, but lets others rename, replace or delete the file while it is open. On Windows, os.Open does
// not allow that.
func Open(path string) (f *os.File, err error) {
	err = WhileBusy(func() error {
		f, err = openShared(path)
		return err
	})
	return f, err
}

// WhileBusy runs a file operation, and on Windows retries it for up to two seconds while the file is busy. There,
// renaming and deleting fail while a reader or a virus scanner has the file open. Opening fails while the file is being
// renamed or deleted.
func WhileBusy(operation func() error) error {
	for began := time.Now(); ; time.Sleep(5 * time.Millisecond) {
		err := operation()
		if machine.KindOf(err) != machine.FileBusy || time.Since(began) > busyTimeout {
			return err
		}
	}
}

// SyncDir makes the names in a directory durable. It does nothing where directories cannot be
// synced: on Windows, whose NTFS journals names, on some network file systems, and without
// permission to list the directory.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if err == nil {
		err = errors.Join(d.Sync(), d.Close())
	}
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) {
		return nil
	}
	return err
}
