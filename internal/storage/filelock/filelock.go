// Package filelock tells whether another process is at work in a directory. It uses gofrs/flock,
// and also excludes the processes of earlier releases. The operating system releases a lock when
// its process ends, however it ends.
//
// Some NFS and Lustre mounts have no locks. There a Lease takes the place of the lock.
package filelock

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"

	"github.com/gofrs/flock"
)

// ErrLocked means that the file is locked, by another process or by this one.
var ErrLocked = errors.New("the file is locked")

// TryLock locks the file at path until the result is closed, or returns ErrLocked. It creates the
// file if necessary. On Windows nobody can read or write the first byte of a locked file.
//
// If the file system has no locks, the result is a *Lease, and TryLock may wait as TryLease does.
func TryLock(path string) (io.Closer, error) {
	lock, err := tryFlock(path)
	if !unsupported(err) {
		return lock, err
	}
	lease, err := TryLease(path)
	if err != nil {
		return nil, err
	}
	return lease, nil
}

// Held reports whether somebody holds the lock of path. It never waits. If it cannot tell, the result is true.
func Held(path string) bool {
	lock, err := tryFlock(path)
	if unsupported(err) {
		return leased(path)
	}
	return err != nil || lock.Close() != nil
}

func tryFlock(path string) (io.Closer, error) {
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

// unsupported reports whether an error of flock(2) means that the file system has no locks.
func unsupported(err error) bool {
	const enotsupp = syscall.Errno(524) // internal to Linux, but some file systems return it
	return errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.ENOLCK) || errors.Is(err, enotsupp)
}

// SetHolder records in the file at path that this process holds its lock, in a role such as "worker w1".
// It does nothing on Windows or on a full disk.
func SetHolder(path, role string) {
	host, _ := os.Hostname()
	_ = os.WriteFile(path, fmt.Appendf(nil, "%s, process %d on %s\n", role, os.Getpid(), cmp.Or(host, "a machine without a name")), 0o644)
}

// Holder returns what SetHolder has recorded: the role, the process and the machine. Without a record it returns unknown.
func Holder(path, unknown string) string {
	text, _ := os.ReadFile(path)
	return cmp.Or(strings.ToValidUTF8(string(bytes.TrimSpace(text)), "?"), unknown)
}
