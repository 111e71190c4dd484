package worker

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// lockDir locks a data directory for this process until the result is closed. Except on Windows,
// the lock file names the process and the machine that hold it, for error messages.
func lockDir(root, id string) (io.Closer, error) {
	path := filepath.Join(root, "lock")
	lock, err := filelock.TryLock(path)
	switch {
	case errors.Is(err, filelock.ErrLocked):
		return nil, fmt.Errorf("--data-dir %s is in use by %s: stop that worker, or give this one its own directory", root, filelock.Holder(path, "another worker"))
	case err != nil:
		return nil, fmt.Errorf("--data-dir %s: %w", root, err)
	}
	filelock.SetHolder(path, "worker "+id)
	return lock, nil
}
