package raftnode

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime/debug"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// boltFile stores the Raft log in a bbolt file. It is the default implementation of database.
type boltFile struct{ *bbolt.DB }

// openBolt opens or creates a bbolt file.
func openBolt(path string, noSync bool) (database, error) {
	if _, err := os.Stat(path); err == nil {
		if err := checkFile(path); err != nil {
			return nil, err
		}
	}
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{
		Timeout: openTimeout, FreelistType: bbolt.FreelistMapType, NoFreelistSync: true, NoSync: noSync,
	})
	if err != nil {
		return nil, err
	}
	complete := false
	if err := db.View(func(tx *bbolt.Tx) error {
		complete = tx.Bucket(logBucket()) != nil && tx.Bucket(varBucket()) != nil
		return nil
	}); err == nil && complete {
		return boltFile{db}, nil // The buckets already exist. Avoid writing, because the disk may be full.
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		_, err1 := tx.CreateBucketIfNotExists(logBucket())
		_, err2 := tx.CreateBucketIfNotExists(varBucket())
		return errors.Join(err1, err2)
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return boltFile{db}, nil
}

// checkFile reads a whole bbolt file, and returns an error if the file is damaged. bbolt panics when it reads a
// truncated or overwritten file. Without this check, the panic would happen later on one of bbolt's own goroutines,
// where it cannot be recovered.
func checkFile(path string) (err error) {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: openTimeout})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	// Reading past the end of a memory-mapped file causes a fault. Turn it into a panic that can be recovered.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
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
					return damaged(fmt.Sprintf("a log entry has a key of %d bytes instead of 8", len(k)))
				}
				if err := decodeLog(binary.BigEndian.Uint64(k), v, new(raft.Log)); err != nil {
					return damaged(err)
				}
				return nil
			})
		})
	})
}

func (f boltFile) read(bucket, key []byte, use func(value []byte) error) error {
	return f.View(func(tx *bbolt.Tx) error { return use(tx.Bucket(bucket).Get(key)) })
}

func (f boltFile) scan(use func(index uint64, entry []byte) error) error {
	return f.View(func(tx *bbolt.Tx) error {
		return tx.Bucket(logBucket()).ForEach(func(k, v []byte) error { return use(binary.BigEndian.Uint64(k), v) })
	})
}

func (f boltFile) bounds() (first, last uint64, err error) {
	err = f.View(func(tx *bbolt.Tx) error {
		c := tx.Bucket(logBucket()).Cursor()
		if low, _ := c.First(); low != nil {
			high, _ := c.Last()
			first, last = binary.BigEndian.Uint64(low), binary.BigEndian.Uint64(high)
		}
		return nil
	})
	return first, last, err
}

func (f boltFile) put(bucket []byte, pairs ...pair) error {
	return f.Update(func(tx *bbolt.Tx) error {
		b := tx.Bucket(bucket)
		for _, p := range pairs {
			if err := b.Put(p.key, p.value); err != nil {
				return err
			}
		}
		return nil
	})
}

func (f boltFile) deleteRange(low, high uint64) error {
	return f.Update(func(tx *bbolt.Tx) error {
		b := tx.Bucket(logBucket())
		for i := low; i <= high; i++ {
			if err := b.Delete(key(i)); err != nil {
				return err
			}
		}
		return nil
	})
}
