package worker

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// lockDir locks a data directory for this process until the returned file is closed. If the
// process dies, the operating system frees the lock. The file names the process that holds
// it, for error messages.
func lockDir(root, id string) (*os.File, error) {
	path := filepath.Join(root, "lock")
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, fmt.Errorf("--data-dir: %w", err)
	}
	if err = filelock.Lock(f); err == nil {
		if err = f.Truncate(0); err == nil {
			_, err = fmt.Fprintf(f, "worker %s, process %d\n", id, os.Getpid())
		}
	}
	switch {
	case err == nil:
		return f, nil
	case errors.Is(err, filelock.ErrLocked):
		err = fmt.Errorf("--data-dir %s is in use by %s: stop that worker, or give this one its own directory", root, holder(path))
	default:
		err = fmt.Errorf("--data-dir: lock %s: %w", path, err)
	}
	return nil, errors.Join(err, f.Close())
}

// holder returns the name of the process that holds the lock, as far as the file tells.
func holder(path string) string {
	text, err := os.ReadFile(path)
	if text = bytes.TrimSpace(text); err != nil || len(text) == 0 {
		return "another worker"
	}
	return string(text)
}
