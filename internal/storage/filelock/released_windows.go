package filelock

import (
	"errors"
	"io"
	"os"

	"github.com/gofrs/flock"
	"golang.org/x/sys/windows"
)

// excludeOlderReleases extends a lock to exclude earlier lockstep releases. They lock the byte at offset 1<<32, whereas
// gofrs/flock locks byte 0. After an error, it also releases the original lock.
func excludeOlderReleases(lock *flock.Flock) (io.Closer, error) {
	f, err := os.Open(lock.Path())
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	both := locks{f, lock}
	const flags = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	err = windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, 1, 0, &windows.Overlapped{OffsetHigh: 1})
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		err = ErrLocked
	}
	if err != nil {
		return nil, errors.Join(err, both.Close())
	}
	return both, nil
}

type locks [2]io.Closer

// Close releases both locks.
func (l locks) Close() error { return errors.Join(l[0].Close(), l[1].Close()) }
