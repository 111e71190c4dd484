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

// lockFile is the file that a run's recorder keeps locked. The lock distinguishes a run in progress from a run whose
// recorder was killed.
const lockFile = "lock"

// recorderLockTimeout is how long a recorder waits for a run's lock file, which readers hold briefly.
const recorderLockTimeout = time.Second

// lock marks the run as being recorded until the result is closed.
func (s Store) lock(id string) (io.Closer, error) {
	if s.Recording != nil {
		// To other processes, an unlocked file from an earlier release would mean that the run was abandoned.
		_ = os.Remove(s.file(id, lockFile))
		return io.NopCloser(nil), nil
	}
	for began := time.Now(); time.Since(began) <= recorderLockTimeout; time.Sleep(time.Millisecond) {
		lock, err := filelock.TryLock(s.file(id, lockFile))
		switch {
		case err == nil:
			return lock, nil
		case errors.As(err, new(*fs.PathError)):
			return nil, fmt.Errorf("cannot record the run: %w", err)
		case !errors.Is(err, filelock.ErrLocked):
			return io.NopCloser(nil), nil // Record the run even if the file cannot be locked.
		}
	}
	return nil, fmt.Errorf("another process is already recording run %s", id)
}

// recording reports whether any process is recording the run. It returns true if that is unknown.
func (s Store) recording(id string) bool {
	if s.Recording != nil {
		return s.Recording(id)
	}
	path := s.file(id, lockFile)
	if _, err := os.Stat(path); err != nil {
		return true
	}
	return filelock.Held(path)
}

// markIfAbandoned detects an abandoned run, which is still in progress according to its file although no process is
// recording it. For such a run it returns a copy that is marked as interrupted. Any other run is returned
// unchanged.
func (s Store) markIfAbandoned(r *Run) *Run {
	if r.Ended() || s.recording(r.ID) {
		return r
	}
	over := *r
	if s.Recording != nil {
		over.interrupt("the coordinator stopped recording this run before the training had ended")
	} else {
		over.interrupt("the command was killed, or its machine went down, before the training had ended")
		over.logCause()
	}
	return &over
}
