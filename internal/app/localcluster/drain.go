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

// DrainTimeout bounds the time for workers to finish a step and save it. It only guards against a frozen one.
const DrainTimeout = time.Hour

// tempPrefix begins the name of a temporary directory.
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
		_ = p.stdin.Close() // it may have ended
	}
	for _, p := range workers {
		select {
		case <-p.done:
		case <-ctx.Done():
			_ = p.Kill() // it may just have ended
		}
	}
}

// checkpointArgs returns the flags by which a worker saves and continues.
func (c Config) checkpointArgs(worker string) (args []string) {
	if c.Checkpoints != "" {
		args = append(args, "--save-to", filepath.Join(c.Checkpoints, worker), "--stop-timeout", DrainTimeout.String())
	}
	if c.ContinueFrom != "" {
		args = append(args, "--continue-from", c.ContinueFrom)
	}
	return args
}

// RunningWorker describes a worker that still runs in the directory of a cluster whose program was
// killed, or returns "".
func RunningWorker(dir string) string {
	entries, _ := os.ReadDir(dir) // a reboot may have removed it
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "w") {
			continue
		}
		path := filepath.Join(dir, e.Name(), "lock")
		lock, err := filelock.TryLock(path)
		if err == nil {
			_ = lock.Close() // nothing was written
		} else if errors.Is(err, filelock.ErrLocked) {
			if holder, _ := os.ReadFile(path); len(holder) > 0 {
				return strings.TrimSpace(string(holder))
			}
			return "worker " + e.Name()
		}
	}
	return ""
}

// RemoveAbandoned removes the temporary directory of a cluster whose program was killed. It leaves any
// other directory alone.
func RemoveAbandoned(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, "logs", "c1.log")); err != nil || !strings.HasPrefix(filepath.Base(dir), tempPrefix) {
		return nil
	}
	return os.RemoveAll(dir)
}
