package localcluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// DrainTimeout is how long the workers may take to finish their current step and save a checkpoint. It is generous
// because it only guards against a worker that hangs.
const DrainTimeout = time.Hour

// tempPrefix is the prefix of the name of a cluster's temporary directory.
const tempPrefix = "lockstep-"

// Drain stops the workers, which finish their step and save a checkpoint, and waits for them. If ctx
// ends first, it kills them. The coordinators run until Stop.
func (c *Cluster) Drain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, DrainTimeout)
	defer cancel()
	c.mu.Lock()
	c.stopping = true
	c.mu.Unlock()
	workers := c.Processes()[c.config.Coordinators:]
	for _, p := range workers {
		_ = p.stdin.Close() // Ignore the error: the process may already have exited.
	}
	for _, p := range workers {
		select {
		case <-p.done:
		case <-ctx.Done():
			_ = p.Kill() // Ignore the error: the process may just have exited.
		}
	}
}

// Stopping reports whether Drain or Stop has been called, so that missing workers are no surprise.
func (c *Cluster) Stopping() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stopping
}

// checkpointArgs returns the flags that specify where a worker saves its checkpoints, and from which checkpoint it
// resumes.
func (c Config) checkpointArgs(worker string) (args []string) {
	if c.Checkpoints != "" {
		args = append(args, "--save-to", filepath.Join(c.Checkpoints, worker), "--stop-timeout", DrainTimeout.String())
	}
	if c.ContinueFrom != "" {
		args = append(args, "--continue-from", c.ContinueFrom)
	}
	return args
}

// RunningWorker looks for a worker that is still running in a cluster's directory after its parent process was killed.
// It returns a description of that worker, or "" if there is none.
func RunningWorker(dir string) string {
	entries, _ := os.ReadDir(dir) // Ignore the error: a reboot may have removed the directory.
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "w") {
			continue
		}
		path := filepath.Join(dir, e.Name(), "lock")
		lock, err := filelock.TryLock(path)
		if err == nil {
			_ = lock.Close() // Ignore the error: nothing was written to the lock file.
		} else if errors.Is(err, filelock.ErrLocked) {
			if holder, _ := os.ReadFile(path); len(holder) > 0 {
				return strings.TrimSpace(string(holder))
			}
			return "worker " + e.Name()
		}
	}
	return ""
}

// RemoveAbandoned removes the temporary directory of a cluster whose parent process was killed. It does nothing if the
// directory does not look like such a temporary directory.
func RemoveAbandoned(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, "logs", "c1.log")); err != nil || !strings.HasPrefix(filepath.Base(dir), tempPrefix) {
		return nil
	}
	return os.RemoveAll(dir)
}
