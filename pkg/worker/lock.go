package worker

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// lockDir locks a data directory for this process until the result is closed. Except on Windows,
// the lock file names the process that holds it, for error messages.
func lockDir(root, id string) (io.Closer, error) {
	path := filepath.Join(root, "lock")
	lock, err := filelock.TryLock(path)
	switch {
	case errors.Is(err, filelock.ErrLocked):
		return nil, fmt.Errorf("--data-dir %s is in use by %s: stop that worker, or give this one its own directory", root, holder(path))
	case err != nil:
		return nil, fmt.Errorf("--data-dir: lock %s: %w", path, err)
	}
	_ = os.WriteFile(path, fmt.Appendf(nil, "worker %s, process %d\n", id, os.Getpid()), 0o644) // a worker also starts on a full disk
	return lock, nil
}

// holder returns the name of the process that holds the lock, as far as the file tells.
func holder(path string) string {
	text, err := os.ReadFile(path)
	if text = bytes.TrimSpace(text); err != nil || len(text) == 0 {
		return "another worker"
	}
	return string(text)
}
