package raftnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// The format of raft.db is chosen when the file is created. It determines how a coordinator keeps other processes out
// of its data directory:
//
//	the file system   format    protected by
//	has locks         bbolt     a file lock on raft.lock, and bbolt's own lock
//	has none          journal   a lease on raft.lock, even when later opened on a machine that has locks
//
// A process that takes a lease cannot detect another process's file lock. A machine without locks therefore refuses to
// open a bbolt file, which another machine may be using.
const (
	logFile  = "raft.db"
	lockFile = "raft.lock"
)

// openTimeout is how long to wait for another process to release the Raft log file.
const openTimeout = 2 * time.Second

// database is the storage backend of a logStore. The byte slices that its methods pass to their callbacks are valid
// only during the callback.
type database interface {
	// read passes the value of a key to the callback, or nil if the key does not exist.
	read(bucket, key []byte, use func(value []byte) error) error
	// scan passes all log entries to the callback, in order.
	scan(use func(index uint64, entry []byte) error) error
	// bounds returns the lowest and the highest index in the log, or zeros if the log is empty.
	bounds() (first, last uint64, err error)
	// put writes all pairs atomically.
	put(bucket []byte, pairs ...pair) error
	// deleteRange removes the log entries from low to high, both included.
	deleteRange(low, high uint64) error
	io.Closer
}

type pair struct{ key, value []byte }

// openLogStore locks dir and opens the Raft log file in it. If the file does not exist, openLogStore creates it, and
// lets the optional callback write its initial content. If noSync is set, writes are not synced to disk.
func openLogStore(dir string, noSync bool, fill func(*logStore) error) (*logStore, error) {
	lock, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	s, err := openLocked(dir, lock, noSync, fill)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return s, nil
}

// lockDir keeps other coordinators out of dir until the result is closed.
func lockDir(dir string) (lock io.Closer, err error) {
	path := filepath.Join(dir, lockFile)
	for began := time.Now(); ; time.Sleep(writeBackoff) {
		if isJournal(filepath.Join(dir, logFile)) {
			lock, err = filelock.TryLease(path)
		} else {
			lock, err = filelock.TryLock(path)
		}
		switch {
		case err == nil:
			filelock.SetHolder(path, "a coordinator")
			return lock, nil
		case !errors.Is(err, filelock.ErrLocked):
			return nil, fmt.Errorf("cannot lock --data-dir %s: %w", dir, err)
		case time.Since(began) >= openTimeout:
			return nil, inUse(dir, filelock.Holder(path, "its machine is not known"))
		}
	}
}

func inUse(dir, holder string) error {
	return fmt.Errorf("another coordinator is using %s (%s): stop it, or give this one its own --data-dir", dir, holder)
}

// openLocked opens or creates the Raft log file, like openLogStore, in a directory that the caller has already locked.
func openLocked(dir string, lock io.Closer, noSync bool, fill func(*logStore) error) (*logStore, error) {
	path, open := filepath.Join(dir, logFile), openBolt
	lease, _ := lock.(*filelock.Lease)
	if lease != nil {
		if _, err := os.Stat(path); err == nil && !isJournal(path) {
			return nil, fmt.Errorf("%s needs file locks, but its file system does not support them on this machine. "+
				"Enable file locks, or move %s to a local disk and pass that as --data-dir (--dir of `lockstep up`)", path, dir)
		}
		open = openJournal
	}
	var db database
	err := create(path, noSync, open, fill)
	if err == nil {
		db, err = open(path, noSync)
	}
	if errors.Is(err, bbolterrors.ErrTimeout) {
		return nil, inUse(dir, "it runs an earlier release of lockstep")
	} else if err != nil {
		return nil, fmt.Errorf("cannot open %s: %w", path, err)
	}
	return &logStore{dir: dir, db: db, lock: lock, lease: lease, quit: make(chan struct{})}, nil
}

// create creates the log file at path, unless it exists. It initializes the file under a temporary name first, so that
// a full disk or a crash does not leave behind a partial file that looks like a damaged log.
func create(path string, noSync bool, open func(string, bool) (database, error), fill func(*logStore) error) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	tmp := path + ".new"
	if err := os.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	err := func() error {
		db, err := open(tmp, noSync)
		if err != nil {
			return err
		}
		if fill != nil {
			err = fill(&logStore{db: db})
		}
		return errors.Join(err, db.Close())
	}()
	if err != nil {
		_ = os.Remove(tmp) // Ignore the error: the next start also removes the file.
		return err
	}
	if err := atomicfile.Rename(tmp, path); err != nil || noSync {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}

// WatchLock blocks until another coordinator takes over the data directory, and then returns an error. It returns nil
// when ctx ends.
//
// A takeover is possible only if the directory is protected by a lease instead of a file lock, and only after this
// process has been stalled for half a minute. With a file lock, WatchLock returns nil immediately.
func (n *Node) WatchLock(ctx context.Context) error {
	if n.store.lease == nil {
		return nil
	}
	select {
	case <-n.store.lease.Lost():
		return fmt.Errorf("--data-dir %s: %w; start this coordinator again if no other coordinator uses that directory", n.conf.DataDir, filelock.ErrLost)
	case <-ctx.Done():
		return nil
	}
}

func damaged(what any) error {
	return fmt.Errorf("it is damaged (%v). If a quorum of the coordinators still works, move the data directory away and restart "+
		"this coordinator, which then copies the state from the others. Otherwise restore the data directory from a backup", what)
}
