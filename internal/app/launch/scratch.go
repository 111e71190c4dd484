package launch

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// scratchPrefix is the prefix of the scratch folders that ranks create in the machine's temporary directory.
const scratchPrefix = "lockstep-run-"

// lockedDir is a folder on this machine that only the current user can access. This process holds an exclusive lock on it until release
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
