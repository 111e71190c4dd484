package launch

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
	"github.com/lockstep-ml/lockstep/pkg/coordinator"
)

// Every launch creates a state folder in Config.Dir. Other launches never write to that folder, but they may delete it
// or its copies of the data (cleanup.go).
//
//	.lockstep-run-COMMAND.123456/    COMMAND is a digest of the command line
//	  launch                         the id of the scheduler's job (Task.Job)
//	  variables                      a digest of the user's environment variables (repeat.go)
//	  coordinator/                   the coordinator's data, from which other launches copy checkpoints and models
//	  lock.lease/                    a heartbeat, for as long as the launch runs
//	  access/                        the credentials for a second terminal (watch.go)
//	  seed-…                         the seeds that scripts have drawn, if they set none (repeat.go)
//
// Release 0.11 named its folders .lockstep-run-COMMAND-123456, and held a file lock on the file "lock".

// filePrefix is the prefix of the files that a launch creates in Config.Dir. The leading dot hides them, so that a job
// that trains on the working directory does not read them as data.
const filePrefix = ".lockstep-run-"

const (
	lockFile   = "lock"
	launchFile = "launch"
	// A launch on another machine that has sent no heartbeat for presumedDead has probably been killed. But it may just
	// be suspended, so its folder is deleted only after certainlyDead, unless Slurm confirms that its job has ended.
	presumedDead  = time.Minute
	certainlyDead = 24 * time.Hour
)

// errForeign means that another user has created a file under the name that this launch needs. The caller must fail
// instead of retrying.
var errForeign = errors.New("belongs to another user: remove it, or name a folder of your own with --state-dir")

// digestOf returns a short hash of a command line and an additional string, for use in file names and ids.
func digestOf(command []string, more string) string {
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Appendf(nil, "%q %q", command, more)))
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

// commandPrefix returns the prefix of the state folders of all launches with this command line.
func (c Config) commandPrefix() string { return filePrefix + digestOf(c.Command, c.Task.ArrayIndex) }

// statePrefix is like commandPrefix, but leaves out the folders of release 0.11.
func (c Config) statePrefix() string { return c.commandPrefix() + "." }

// jobOf returns the id of the scheduler's job that has created a state folder.
func jobOf(state string) string {
	id, _ := os.ReadFile(filepath.Join(state, launchFile)) // Ignore the error: a launch that was killed early has no id.
	return string(id)
}

// predecessors returns the state folders of this launch and its predecessors. A predecessor is an earlier start of the
// same scheduler job or, without a scheduler, a launch of the same command on the same machine.
func (c Config) predecessors() []string {
	return slices.DeleteFunc(dirsWithPrefix(c.Dir, c.commandPrefix()), func(path string) bool { return jobOf(path) != c.Task.Job })
}

// hasEnded reports whether the launch of a state folder has ended, or has been silent for the given time.
func hasEnded(state string, silence time.Duration) bool {
	lock := filepath.Join(state, lockFile)
	if _, err := os.Stat(lock); err == nil {
		return !filelock.Held(lock)
	}
	return !filelock.Leased(lock, silence)
}

// awaitPredecessors applies when the scheduler has restarted the first rank. It waits until the previous first rank has
// ended, because the last checkpoint appears only then. If a Job is deleted and applied again, Kubernetes starts the
// new pods while the old ones are still handing over their state.
func (c Config) awaitPredecessors(ctx context.Context) error {
	if !c.Task.Restarts && !c.Task.Requeued {
		return nil
	}
	for _, path := range c.predecessors() {
		err := poll(ctx, func(waited time.Duration) bool {
			// Taking the lease over also records that a predecessor whose machine has died is gone.
			lease, err := filelock.TryLease(filepath.Join(path, lockFile))
			if err == nil {
				_ = lease.Close() // Ignore the error: at worst, the folder is not deleted.
			}
			// Also check the file lock, which a predecessor of release 0.11 holds instead of a lease.
			return !errors.Is(err, filelock.ErrLocked) && hasEnded(path, presumedDead) || waited > c.Wait
		}, func() {
			fmt.Fprintf(c.Log, "lockstep: waiting up to %s for the previous start of this job to save its state in %s\n", c.Wait, path)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// stateDir is the state folder of this launch.
type stateDir struct {
	path  string
	lease *filelock.Lease
}

// newState creates the state folder of this launch. The caller must close its lease.
func (c Config) newState() (state stateDir, err error) {
	state.path, err = os.MkdirTemp(c.Dir, c.statePrefix())
	if err == nil {
		err = os.WriteFile(filepath.Join(state.path, launchFile), []byte(c.Task.Job), 0o600)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(state.path, variablesFile), []byte(c.digestOfVariables()), 0o600)
	}
	if err == nil {
		state.lease, err = filelock.TryLease(filepath.Join(state.path, lockFile))
	}
	if err != nil {
		return state, fmt.Errorf("cannot use the folder for the cluster's state: %w; name a folder that you can write to with --state-dir", err)
	}
	return state, nil
}

// onlyEnded keeps the state folders whose launches have ended, or have been silent for the given time.
func onlyEnded(states []string, silence time.Duration) []string {
	return slices.DeleteFunc(states, func(path string) bool { return !hasEnded(path, silence) })
}

// earlierRuns returns the state folders of the ended launches that this one repeats. Only their trainings with callbacks
// or with batches from a loader may be continued, because a variable can change what those do.
//
// If a scheduler has restarted this job, these are its earlier starts. Otherwise they are the launches with the same
// command line and the same variables, except for Slurm jobs that will return to their folders.
func (c Config) earlierRuns() []string {
	if c.Task.Restarts || isSlurmJob(c.Task.Job) {
		if predecessors := onlyEnded(c.predecessors(), presumedDead); len(predecessors) > 0 {
			return predecessors
		}
	}
	queue, variables := newSlurmQueue(), c.digestOfVariables()
	return slices.DeleteFunc(onlyEnded(dirsWithPrefix(c.Dir, c.commandPrefix()), presumedDead), func(path string) bool {
		if !hasVariables(path, variables) {
			return true
		}
		queued, _ := queue.has(jobOf(path))
		return queued
	})
}

// siblings returns the coordinators' data of all other launches in Config.Dir, given this launch's state folder.
func (c Config) siblings(own string) (all []coordinator.Sibling) {
	earlier, left := c.earlierRuns(), workerCheckpoints()
	for _, path := range dirsWithPrefix(c.Dir, filePrefix) {
		if path != own {
			all = append(all, coordinator.Sibling{
				DataDir: filepath.Join(path, coordinatorDir), SameScript: slices.Contains(earlier, path), WorkerCheckpoints: left[filepath.Base(path)],
			})
		}
	}
	return all
}
