package raftnode

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// create makes the file of a new store. It fills the file under another name first, so that a full
// disk or a crash in between leaves nothing that looks like a damaged store.
func create(path string, noSync bool, fill func(*logStore) error) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	tmp := path + ".new"
	if err := os.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	err := func() error {
		s, err := openFile(tmp, noSync)
		if err != nil {
			return err
		}
		if fill != nil {
			err = fill(s)
		}
		return errors.Join(err, s.close())
	}()
	if err != nil {
		_ = os.Remove(tmp) // the next start removes it, too
		return err
	}
	if err := atomicfile.Rename(tmp, path); err != nil || noSync {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}

// openFile opens the file of a store, or creates it.
func openFile(path string, noSync bool) (*logStore, error) {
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
	return &logStore{db: db, quit: make(chan struct{})}, nil
}

// checkFile reads the whole file of a store and returns an error if it is damaged. bbolt panics
// when it reads a truncated or overwritten file. Later that would happen on one of its own
// goroutines, where nobody can turn the panic into an error.
func checkFile(path string) (err error) {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: openTimeout})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true)) // reading beyond the end of a mapped file faults
	defer func() {
		if p := recover(); p != nil {
			err = damaged(p)
		}
	}()
	return db.View(func(tx *bbolt.Tx) error {
		return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
			return b.ForEach(func(k, v []byte) error {
				if string(name) != string(logBucket()) {
					return nil
				}
				if len(k) != 8 {
					return damaged(fmt.Sprintf("a key of %d bytes", len(k)))
				}
				if err := decodeLog(binary.BigEndian.Uint64(k), v, new(raft.Log)); err != nil {
					return damaged(err)
				}
				return nil
			})
		})
	})
}

func damaged(what any) error {
	return fmt.Errorf("it is damaged (%v): restore the data directory from a backup; or, if a quorum of the group "+
		"still works, move the directory away and restart this coordinator: it then copies the state from the others", what)
}
