// Package filelock tells whether another process is at work in a directory. It uses gofrs/flock,
// and also excludes the processes of earlier releases. The operating system releases a lock when
// its process ends, however it ends.
package filelock

import (
	"errors"
	"io"
	"os"

	"github.com/gofrs/flock"
)

// ErrLocked means that the file is locked, by another process or by this one.
var ErrLocked = errors.New("the file is locked")

// TryLock locks the file at path until the result is closed, or returns ErrLocked. It creates the
// file if necessary. On Windows nobody can read or write the first byte of a locked file.
func TryLock(path string) (io.Closer, error) {
	lock := flock.New(path, flock.SetFlag(os.O_RDWR|os.O_CREATE), flock.SetPermissions(0o644)) // NFS locks only writable files
	locked, err := lock.TryLock()
	if err != nil {
		return nil, err
	}
	if !locked {
		return nil, ErrLocked
	}
	return excludeReleases(lock)
}
