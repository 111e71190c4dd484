//go:build unix

package filelock

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestLockExcludesEarlierReleases(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	lock, err := TryLock(path)
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	released := func() error { return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) }
	if err := released(); !errors.Is(err, unix.EWOULDBLOCK) {
		t.Errorf("an earlier release got %v for a locked file", err)
	}
	if err := errors.Join(lock.Close(), released()); err != nil {
		t.Fatal(err)
	}
	if _, err := TryLock(path); !errors.Is(err, ErrLocked) {
		t.Errorf("got %v for a file that an earlier release has locked", err)
	}
}

func TestLockIsVisibleWithoutWriteAccess(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	lock, err := TryLock(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tryReadLock(path); !errors.Is(err, ErrLocked) {
		t.Errorf("got %v for a locked file", err)
	}

	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	if lock, err = tryReadLock(path); err != nil {
		t.Fatalf("got %v after the lock was released", err)
	}
	_ = lock.Close()
}
