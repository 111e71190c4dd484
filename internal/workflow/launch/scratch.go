package launch

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// scratchPrefix is the prefix of the scratch folders that ranks create in the machine's temporary directory.
const scratchPrefix = "lockstep-run-"

// These are the entries of a scratch folder that matter after its rank has been killed.
const (
	hostFile       = "scratch-of-host"  // A rank writes its host name to this file after locking the folder.
	stateFile      = "scratch-of-state" // This file holds the path of the launch's state folder.
	workerDir      = "worker"           // This is the worker's data directory.
	checkpointsDir = "checkpoints"      // The worker saves its checkpoints in this subfolder of workerDir.
)

// lockedDir is a folder on this machine that only the current user can access. This process holds an exclusive lock on
// it until release or remove is called.
type lockedDir struct {
	path string
	lock io.Closer
}

func lockDir(path string) (lockedDir, error) {
	lock, err := filelock.TryLock(filepath.Join(path, launchenv.LockFile))
	return lockedDir{path, lock}, err
}

// Ignore the error from Close, because no data is lost when a lock is released.
func (d lockedDir) release() { _ = d.lock.Close() }

// remove deletes the folder. It releases the lock first, because Windows cannot delete a locked file.
func (d lockedDir) remove() {
	d.release()
	_ = os.RemoveAll(d.path) // Ignore the error, because nothing depends on a scratch folder being gone.
}

// scratchFolders returns the scratch folders of this user on this machine, whether or not their ranks are running.
//
// It accepts only folders that have our own host name. That leaves out unrelated folders of the user, new folders that
// are not locked yet, and the folders of other machines, whose locks may be invisible here.
func scratchFolders() []string {
	host, _ := os.Hostname()
	return slices.DeleteFunc(dirsWithPrefix(os.TempDir(), scratchPrefix), func(path string) bool {
		owner, err := os.ReadFile(filepath.Join(path, hostFile))
		return err != nil || string(owner) != host+"\n"
	})
}

// stateOf returns the state folder of the launch for which a scratch folder's worker has run, or "" if there is none.
func stateOf(scratch string) string {
	path, _ := os.ReadFile(filepath.Join(scratch, stateFile)) // Ignore the error: not every scratch folder has a worker.
	return string(path)
}

// workerCheckpoints returns the checkpoint folders that the workers of ended launches have left on this machine, keyed
// by the name of each launch's state folder.
func workerCheckpoints() map[string][]string {
	dirs := map[string][]string{}
	for _, scratch := range scratchFolders() {
		if state := stateOf(scratch); state != "" && hasEnded(state, presumedDead) {
			name := filepath.Base(state)
			dirs[name] = append(dirs[name], filepath.Join(scratch, workerDir, checkpointsDir))
		}
	}
	return dirs
}

// openScratch creates a scratch folder in the machine's temporary directory, for TLS keys and the worker's caches. It
// first cleans up after ranks that were killed, because their caches can be large.
func openScratch() (dir lockedDir, err error) {
	removeAbandonedScratch()

	host, _ := os.Hostname()
	path, err := os.MkdirTemp("", scratchPrefix)
	if err == nil {
		dir, err = lockDir(path)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(dir.path, hostFile), []byte(host+"\n"), 0o600)
	}
	if err != nil {
		return dir, fmt.Errorf("%w; set TMPDIR to a folder on this machine's disk", err)
	}
	return dir, nil
}
