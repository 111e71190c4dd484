package launch

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// filePrefix is the prefix of the files that a launch creates in Config.Dir. The leading dot hides them, so that a job
// that trains on the working directory does not read them as data.
const filePrefix = ".lockstep-run-"

// scratchPrefix is the prefix of the scratch folders that ranks create in the machine's temporary directory.
const scratchPrefix = "lockstep-run-"

// launchFile is the name of a file next to the coordinator's data. It holds the id of the scheduler job (Task.Job) that
// last used that data.
const launchFile = "launch"

// errForeign means that another user has created a file under the name that this launch needs. The caller must fail
// instead of retrying.
var errForeign = errors.New("belongs to another user: remove it, or name a folder of your own with --state-dir")

// digestOf returns a short hash of a command line and an additional string, for use in file names and ids.
func digestOf(command []string, more string) string {
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Appendf(nil, "%q %q", command, more)))
}

// lockedDir is a folder that only the current user can access. This process holds an exclusive lock on it until release
// or remove is called.
type lockedDir struct {
	path string
	lock io.Closer
}

func lockDir(path string) (lockedDir, error) {
	lock, err := filelock.TryLock(filepath.Join(path, "lock"))
	return lockedDir{path, lock}, err
}

// newLockedDir creates and locks a new folder with a unique name that begins with prefix.
func newLockedDir(parent, prefix string) (lockedDir, error) {
	for {
		path, err := os.MkdirTemp(parent, prefix)
		if err != nil {
			return lockedDir{}, err
		}
		// Until we have locked the new folder, another launch may mistake it for an abandoned one and take it. In that
		// case, try again with another folder.
		dir, err := lockDir(path)
		if !errors.Is(err, filelock.ErrLocked) && !errors.Is(err, fs.ErrNotExist) {
			return dir, err
		}
	}
}

// dirsWithPrefix returns the folders of this user in parent whose names begin with prefix.
func dirsWithPrefix(parent, prefix string) (paths []string) {
	entries, _ := os.ReadDir(parent) // Ignore the error. The caller reports the same problem when it creates a folder there.
	for _, entry := range entries {
		if !entry.IsDir() || !strings.HasPrefix(entry.Name(), prefix) {
			continue
		}
		if info, err := entry.Info(); err == nil && checkOwner(parent, info) == nil {
			paths = append(paths, filepath.Join(parent, entry.Name()))
		}
	}
	return paths
}

// Ignore the error from Close, because no data is lost when a lock is released.
func (d lockedDir) release() { _ = d.lock.Close() }

// remove deletes the folder. It releases the lock last, so that no other launch takes a folder that is half deleted.
func (d lockedDir) remove() error {
	entries, err := os.ReadDir(d.path)
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), "lock") {
			err = errors.Join(err, os.RemoveAll(filepath.Join(d.path, entry.Name())))
		}
	}
	d.release()
	return errors.Join(err, os.RemoveAll(d.path))
}

// openScratch creates a scratch folder in the machine's temporary directory, for TLS keys and the worker's caches. It
// first removes the scratch folders of ranks that were killed, because their caches can be large.
func openScratch() (lockedDir, error) {
	// A rank writes its host name to this file after locking its scratch folder. We remove only folders that have our
	// own host name. That protects unrelated folders of the user, new folders that are not locked yet, and the folders
	// of other machines, whose locks may be invisible here.
	const hostFile = "scratch-of-host"
	host, _ := os.Hostname()
	for _, path := range dirsWithPrefix(os.TempDir(), scratchPrefix) {
		if owner, err := os.ReadFile(filepath.Join(path, hostFile)); err != nil || string(owner) != host+"\n" {
			continue
		}
		if abandoned, err := lockDir(path); err == nil {
			_ = abandoned.remove() // Ignore the error, because the next launch tries again.
		}
	}

	dir, err := newLockedDir("", scratchPrefix)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir.path, hostFile), []byte(host+"\n"), 0o600)
	}
	if err != nil {
		return dir, fmt.Errorf("%w; set TMPDIR to a folder on this machine's disk", err)
	}
	return dir, nil
}

// statePrefix returns the prefix of the names of all folders in which runs of this command keep their coordinator's
// data.
func (c Config) statePrefix() string {
	return filePrefix + digestOf(c.Command, c.Task.ArrayIndex) + "-"
}

// isOwnState reports whether the state folder at path was last used by the same scheduler job as this launch. That is
// the case after the scheduler has restarted the job.
func (c Config) isOwnState(path string) bool {
	// Ignore the error, because a launch that was killed early has not written the file.
	launch, _ := os.ReadFile(filepath.Join(path, launchFile))
	return string(launch) == c.Task.Job
}

// awaitPredecessor applies when the scheduler has restarted the first rank. It waits until the previous first rank has
// unlocked the state folder.
//
// If a Job is deleted and applied again, Kubernetes starts the new pods while the old ones are still handing over their
// state. A file server also keeps the lock of a dead machine for a while. In both cases openState would otherwise
// create a new folder, and the training would start from the beginning.
func (c Config) awaitPredecessor(ctx context.Context) error {
	states := dirsWithPrefix(c.Dir, c.statePrefix())
	own := slices.IndexFunc(states, c.isOwnState)
	if own < 0 || !c.Task.Restarts && !c.Task.Requeued {
		return nil
	}

	var locked bool
	err := poll(ctx, func(waited time.Duration) bool {
		dir, err := lockDir(states[own])
		if err == nil {
			dir.release()
		}
		// Wait only for the lock. Any other error is reported later by openState.
		locked = errors.Is(err, filelock.ErrLocked)
		return !locked || waited > c.Wait
	}, func() {
		fmt.Fprintf(c.Log, "lockstep: waiting up to %s for the previous start of this job to release %s\n", c.Wait, states[own])
	})
	if err == nil && locked {
		return fmt.Errorf("the previous start of this job is still using %s after %s: end its first task or pod, or allow more time with --wait", states[own], c.Wait)
	}
	return err
}

// openState locks and returns the state folder, which holds the coordinator's data. It reuses a folder that an earlier
// launch of the same command has left. It skips the folders of launches that are still running, because the same
// command may run twice at once with different environment variables.
func (c Config) openState() (lockedDir, error) {
	prefix := c.statePrefix()

	// Several interrupted launches of this command may have left folders. A launch that the scheduler has restarted
	// must get its own folder back, so try that one first.
	candidates := dirsWithPrefix(c.Dir, prefix)
	if own := slices.IndexFunc(candidates, c.isOwnState); own > 0 {
		candidates[0], candidates[own] = candidates[own], candidates[0]
	}

	dir, err := lockedDir{}, filelock.ErrLocked
	for _, path := range candidates {
		if dir, err = lockDir(path); !errors.Is(err, filelock.ErrLocked) {
			break
		}
		fmt.Fprintf(c.Log, "lockstep: another launch of the same command is using %s, so this one does not continue its jobs\n", path)
	}
	if errors.Is(err, filelock.ErrLocked) {
		dir, err = newLockedDir(c.Dir, prefix)
	}
	if err != nil {
		return dir, fmt.Errorf("folder for the cluster's state: %w; name one that you can write to with --state-dir", err)
	}

	if err := os.WriteFile(filepath.Join(dir.path, launchFile), []byte(c.Task.Job), 0o600); err != nil {
		dir.release()
		return dir, err
	}
	return dir, nil
}
