package runs

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// lockFile is locked by the recorder of a run. It tells a run that goes on from one whose
// recorder was killed.
const lockFile = "lock"

// lockPatience bounds the wait for the lock, which readers hold for a moment.
const lockPatience = time.Second

// lock marks the run as being recorded until the file is closed.
func (s Store) lock(id string) (*os.File, error) {
	f, err := os.OpenFile(s.file(id, lockFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("keep runs: %w", err)
	}
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		err := filelock.Lock(f)
		if !errors.Is(err, filelock.ErrLocked) {
			return f, nil // without a lock if the file system has none
		}
		if time.Since(began) > lockPatience {
			return nil, errors.Join(fmt.Errorf("keep runs: another process records %s", id), f.Close())
		}
	}
}

// recording reports whether somebody records the run. If that is unknown, it is true.
func (s Store) recording(id string) bool {
	f, err := os.OpenFile(s.file(id, lockFile), os.O_RDWR, 0)
	if err != nil {
		return true
	}
	defer f.Close()
	return filelock.Lock(f) != nil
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
