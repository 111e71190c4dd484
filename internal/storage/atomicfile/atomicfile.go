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

// TempSuffix ends the names of temporary files. A crash may leave one behind; the next write to
// the same path overwrites it.
const TempSuffix = ".partial"

// busyTimeout bounds the wait for other programs to close a file on Windows.
const busyTimeout = 2 * time.Second

// A file that has grown by syncBytes is synced while it is written; syncInterval is the time between two looks.
const (
	syncBytes    = 16 << 20
	syncInterval = 20 * time.Millisecond
)

// Write durably replaces the file at path with the output of write. If write fails or the disk is
// full, the old file is unchanged and no temporary file remains. A path takes one writer at a time.
func Write(path string, write func(io.Writer) error) error { return writeTemp(path, write, true) }

// WriteUnsynced is Write without fsync, for files that may be lost in a power failure.
func WriteUnsynced(path string, write func(io.Writer) error) error {
	return writeTemp(path, write, false)
}

// WriteVia is Write through a temporary file that the caller has created in the directory of path,
// for example under a unique name. It closes tmp, and removes it after an error.
func WriteVia(tmp *os.File, path string, write func(io.Writer) error) error {
	return commit(tmp, path, write, true)
}

// WritePrivate durably replaces a file that only its owner may read. Several processes may do so at once.
func WritePrivate(path string, content []byte) error {
	tmp, err := os.CreateTemp(filepath.Dir(path), "*"+TempSuffix)
	if err != nil {
		return err
	}
	return commit(tmp, path, Bytes(content), true)
}

// Bytes returns a write function that writes data.
func Bytes(data []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	}
}

func writeTemp(path string, write func(io.Writer) error, sync bool) error {
	tmp, err := os.OpenFile(path+TempSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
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
		_ = os.Remove(tmp.Name()) // a leftover is never read
		return err
	}
	if !sync {
		return nil
	}
	return SyncDir(filepath.Dir(path))
}

// writeSyncing calls write, and meanwhile syncs what it has written, so that the disk works in parallel.
func writeSyncing(f *os.File, write func(io.Writer) error) (err error) {
	written, failed := make(chan struct{}), make(chan error, 1)
	go func() { failed <- syncUntil(f, written) }()
	defer func() {
		close(written)
		err = cmp.Or(err, <-failed) // a later sync would not report it again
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

// Rename moves a finished file or directory into place. Follow it with SyncDir if the new name must
// be durable. If that name is a directory, the error is [fs.ErrExist]. Rename waits as [WhileBusy] does.
func Rename(from, to string) error {
	return WhileBusy(func() error { return rename(from, to) })
}

// Open is os.Open for a file that others may rename, replace or delete while it is read. On Windows, os.Open forbids that.
func Open(path string) (f *os.File, err error) {
	err = WhileBusy(func() error {
		f, err = openShared(path)
		return err
	})
	return f, err
}

// WhileBusy calls an operation on a file. On Windows, renaming and deleting fail while a reader or a virus scanner
// has the file open, and opening fails while it is renamed or deleted. So there it retries for two seconds.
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
