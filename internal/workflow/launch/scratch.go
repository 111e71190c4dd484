package launch

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// scratchPrefix is the prefix of the scratch folders that ranks create in the machine's temporary directory.
const scratchPrefix = "lockstep-run-"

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

// openScratch creates a scratch folder in the machine's temporary directory, for TLS keys and the worker's caches. It
// first removes the scratch folders of ranks that were killed, because their caches can be large.
func openScratch() (dir lockedDir, err error) {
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
			abandoned.remove()
		}
	}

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
