// Package filelock provides file locks that keep several processes from working in the same directory. It uses
// gofrs/flock, and its locks also exclude processes of earlier lockstep releases. The operating system releases a lock
// when the process exits, even after a crash.
//
// Some NFS and Lustre mounts do not support locks. On those, a [Lease] is used instead.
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
var ErrLocked = errors.New("a running process already holds the lock")

// TryLock locks the file at path until the result is closed, or returns ErrLocked. It creates the file if necessary. On
// Windows, the first byte of a locked file cannot be read or written.
//
// If the file system does not support locks, the result is a *Lease, and TryLock may block as [TryLease] does.
func TryLock(path string) (io.Closer, error) {
	lock, err := tryFlock(path)
	if errors.Is(err, ErrLocked) {
		return nil, fmt.Errorf("cannot lock %s: %w", path, err)
	}
	if !unsupported(err) {
		return lock, err
	}
	lease, err := TryLease(path)
	if err != nil {
		return nil, err
	}
	return lease, nil
}

// Held reports whether any process holds the lock on path. It never blocks, and returns true if it cannot determine the
// answer.
func Held(path string) bool {
	lock, err := tryFlock(path)
	if errors.Is(err, syscall.EROFS) {
		lock, err = tryReadLock(path)
	}
	if unsupported(err) {
		return Leased(path, maxSkew)
	}
	return err != nil || lock.Close() != nil
}

// tryReadLock takes a shared lock, which needs no write access. It fails while another process holds the exclusive lock,
// for example outside a container that has mounted the folder read-only.
func tryReadLock(path string) (io.Closer, error) {
	lock := flock.New(path, flock.SetFlag(os.O_RDONLY))
	if locked, err := lock.TryRLock(); !locked {
		return nil, cmp.Or(err, ErrLocked)
	}
	return lock, nil
}

func tryFlock(path string) (io.Closer, error) {
	// Open the file for writing, because NFS can only lock writable files.
	lock := flock.New(path, flock.SetFlag(os.O_RDWR|os.O_CREATE), flock.SetPermissions(0o644))
	locked, err := lock.TryLock()
	if err != nil {
		return nil, err
	}
	if !locked {
		return nil, ErrLocked
	}
	return excludeOlderReleases(lock)
}

// unsupported reports whether an error of flock(2) means that the file system has no locks.
func unsupported(err error) bool {
	// ENOTSUPP is meant to be internal to the Linux kernel, but some file systems return it.
	const enotsupp = syscall.Errno(524)
	return errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.ENOLCK) || errors.Is(err, enotsupp)
}

// SetHolder writes a description of this process into the lock file at path. The description includes the process's
// role, such as "worker w1". SetHolder has no effect on Windows or on a full disk.
func SetHolder(path, role string) {
	host, _ := os.Hostname()
	_ = os.WriteFile(path, fmt.Appendf(nil, "%s, process %d on %s\n", role, os.Getpid(), cmp.Or(host, "a machine without a name")), 0o644)
}

// Holder returns the description that SetHolder wrote to a lock file: the holder's role, process ID and host. If the
// file has no description, Holder returns its second argument.
func Holder(path, unknown string) string {
	text, _ := os.ReadFile(path)
	return cmp.Or(strings.ToValidUTF8(string(bytes.TrimSpace(text)), "?"), unknown)
}
