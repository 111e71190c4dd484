package runs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// lockFile is locked by the recorder of a run. It tells a run that goes on from one whose
// recorder was killed.
const lockFile = "lock"

// recorderLockTimeout bounds the wait for the lock, which readers hold for a moment.
const recorderLockTimeout = time.Second

// lock marks the run as being recorded until the result is closed.
func (s Store) lock(id string) (io.Closer, error) {
	for began := time.Now(); time.Since(began) <= recorderLockTimeout; time.Sleep(time.Millisecond) {
		lock, err := filelock.TryLock(s.file(id, lockFile))
		switch {
		case err == nil:
			return lock, nil
		case errors.As(err, new(*fs.PathError)):
			return nil, fmt.Errorf("keep runs: %w", err)
		case !errors.Is(err, filelock.ErrLocked):
			return io.NopCloser(nil), nil // a run is worth recording without its lock
		}
	}
	return nil, fmt.Errorf("keep runs: another process records %s", id)
}

// recording reports whether somebody records the run. If that is unknown, it is true.
func (s Store) recording(id string) bool {
	path := s.file(id, lockFile)
	if _, err := os.Stat(path); err != nil {
		return true
	}
	return filelock.Held(path)
}

// settled returns the run, or a copy that says that it was interrupted if its file says that it
// goes on and nobody records it.
func (s Store) settled(r *Run) *Run {
	if r.Ended() || s.recording(r.ID) {
		return r
	}
	over := *r
	over.interrupt()
	return &over
}

// interrupt ends a run whose job had not ended when it was last recorded.
func (r *Run) interrupt() {
	at := r.UpdatedAt
	r.Job.State, r.Job.EndedAt = interrupted, &at
}
