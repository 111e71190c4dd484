package coordinator

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// create makes the file of a new store. It fills the file under another name first, so that a full
// disk or a crash in between leaves nothing that looks like a damaged store.
func create(path string, noSync bool, fill func(*store) error) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	draft := path + ".new"
	if err := os.Remove(draft); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	err := func() error {
		s, err := openFile(draft, noSync)
		if err != nil {
			return err
		}
		if fill != nil {
			err = fill(s)
		}
		return errors.Join(err, s.close())
	}()
	if err != nil {
		_ = os.Remove(draft) // the next start removes it, too
		return err
	}
	if err := atomicfile.Rename(draft, path); err != nil || noSync {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}

// openFile opens the file of a store, or creates it.
func openFile(path string, noSync bool) (*store, error) {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{
		Timeout: openTimeout, FreelistType: bbolt.FreelistMapType, NoFreelistSync: true, NoSync: noSync,
	})
	if err != nil {
		return nil, err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		_, err1 := tx.CreateBucketIfNotExists(logBucket())
		_, err2 := tx.CreateBucketIfNotExists(varBucket())
		return errors.Join(err1, err2)
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return &store{db: db, quit: make(chan struct{})}, nil
}

// found writes the first entry of a new group's log, which names its members. A node that joins
// a group copies that entry.
func (c *Coordinator) found(s *store) error {
	known, err := raft.HasExistingState(s, s, c.history)
	if err != nil || known || c.conf.Join { // known: snapshots without a log, whose file was moved away
		return err
	}
	var group raft.Configuration
	for _, id := range slices.Sorted(maps.Keys(c.conf.Peers)) { // the same on every node
		group.Servers = append(group.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(c.conf.Peers[id])})
	}
	if err := raft.BootstrapCluster(c.raftConfig(), s, s, c.history, nil, group); err != nil {
		return fmt.Errorf("create the group of coordinators: %w", err)
	}
	return nil
}
