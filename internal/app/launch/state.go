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

// filePrefix begins the names of the files that a launch creates in Config.Dir. They are hidden, so that a job whose
// data are the working directory does not read them.
const filePrefix = ".lockstep-run-"

// scratchPrefix begins the names of the folders in the machine's temporary directory.
const scratchPrefix = "lockstep-run-"

// launchFile is the file in the folder of a state that names the launch which has last used it.
const launchFile = "launch"

// errForeign means that another user has created a file under the name that this launch needs. Give up at once.
var errForeign = errors.New("belongs to another user: remove it, or name a folder of your own with --state-dir")

// digestOf returns a short name for a command, and for a further string that must match too.
func digestOf(command []string, more string) string {
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Appendf(nil, "%q %q", command, more)))
}

// lockedDir is a folder that only this user can enter, and that belongs to this process until release or remove.
type lockedDir struct {
	path string
	lock io.Closer
}

func lockDir(path string) (lockedDir, error) {
	lock, err := filelock.TryLock(filepath.Join(path, "lock"))
	return lockedDir{path, lock}, err
}

// newLockedDir creates a folder whose name begins with prefix.
func newLockedDir(parent, prefix string) (lockedDir, error) {
	for {
		path, err := os.MkdirTemp(parent, prefix)
		if err != nil {
			return lockedDir{}, err
		}
		// Before it is locked, another launch may mistake the new folder for an abandoned one, and take it.
		dir, err := lockDir(path)
		if !errors.Is(err, filelock.ErrLocked) && !errors.Is(err, fs.ErrNotExist) {
			return dir, err
		}
	}
}

// dirsWithPrefix returns the folders of this user in parent whose names begin with prefix.
func dirsWithPrefix(parent, prefix string) (paths []string) {
	entries, _ := os.ReadDir(parent) // creating a folder there reports what is wrong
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

func (d lockedDir) release() { _ = d.lock.Close() } // nothing was written

// remove deletes the folder. The lock goes last, so that no other launch takes a folder that is half deleted.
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

// openScratch returns a new folder on this machine's own disk, for keys and for a worker's caches. It first removes
// the folders of ranks that were killed, because their caches can be large.
func openScratch() (lockedDir, error) {
	// A rank writes its machine's name into its folder once it has locked that. This spares the user's own folders, those
	// that are not locked yet, and those of other machines, whose locks may be invisible here.
	const hostFile = "scratch-of-host"
	host, _ := os.Hostname()
	for _, path := range dirsWithPrefix(os.TempDir(), scratchPrefix) {
		if owner, err := os.ReadFile(filepath.Join(path, hostFile)); err != nil || string(owner) != host+"\n" {
			continue
		}
		if abandoned, err := lockDir(path); err == nil {
			_ = abandoned.remove() // the next launch tries again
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

// statePrefix begins the names of the folders that hold a state of this command.
func (c Config) statePrefix() string {
	return filePrefix + digestOf(c.Command, c.Task.ArrayIndex) + "-"
}

// isOwnState reports whether the state at path was last used by this launch, before its launcher restarted it.
func (c Config) isOwnState(path string) bool {
	launch, _ := os.ReadFile(filepath.Join(path, launchFile)) // a launch that was killed early has none
	return string(launch) == c.Task.Job
}

// awaitPredecessor waits until the first rank that this one replaces has released its state.
//
// If a Job is deleted and applied again, Kubernetes starts the new pods while the old ones are still handing over their
// state. A file server also keeps the lock of a machine that has died for a while. In both cases openState would take
// a new folder, and the training would start from the beginning.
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
		locked = errors.Is(err, filelock.ErrLocked) // openState reports any other error
		return !locked || waited > c.Wait
	}, func() {
		fmt.Fprintf(c.Log, "lockstep: waiting up to %s for the previous start of this job to release %s\n", c.Wait, states[own])
	})
	if err == nil && locked {
		return fmt.Errorf("the previous start of this job is still using %s after %s: end its first task or pod, or allow more time with --wait", states[own], c.Wait)
	}
	return err
}

// openState returns the folder for the coordinator's data. It takes the folder that an earlier launch of the same
// command has left, unless that launch is still running: the same command may run twice at once, with other variables.
func (c Config) openState() (lockedDir, error) {
	prefix := c.statePrefix()

	// If several such launches were interrupted, one that its launcher restarts must get its own folder back.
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
