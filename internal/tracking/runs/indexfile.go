package runs

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"runtime/debug"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// The index file caches the summaries of finished runs. It is a bbolt database with one bucket, which maps run IDs to
// Row values. The bucket's name, which layout() returns, identifies the format of the rows. The file is rebuilt if it
// is missing, damaged or in a format other than the current one. A row is valid only while its run.json keeps its
// modification time and size.
//
// bbolt locks the file while it is open, so it is opened for one transaction at a time. A process that cannot get the
// lock quickly reads the runs' own files instead, and saves its rows later.
const (
	// indexPrefix is the common prefix of the names of the index file and of the index that release 0.2 wrote.
	indexPrefix      = ".index"
	indexFile        = indexPrefix + ".db"
	indexLockTimeout = 250 * time.Millisecond
)

// maxUnsaved is the number of changed rows above which the index file is updated. Rereading that many runs costs about
// as much as one synced transaction.
const maxUnsaved = 64

// layout returns the name of the index's bucket. The name lists the fields of Summary and Trial, so that adding a field
// invalidates existing indexes.
func layout() []byte {
	name := []byte("2") // Increment this number for any other change to the content of the rows.
	for _, t := range []reflect.Type{reflect.TypeFor[Summary](), reflect.TypeFor[Trial]()} {
		for _, f := range reflect.VisibleFields(t) {
			name = append(append(name, ' '), f.Name...)
		}
	}
	return name
}

// load fills the in-memory cache from the index file, if that file is usable.
func (x *Index) load() {
	known := map[string]*Row{}
	ok := x.transact(false, func(tx *bolt.Tx) error {
		rows := tx.Bucket(layout())
		if rows == nil {
			return errors.New("the index of runs has an unknown format")
		}
		return rows.ForEach(func(id, value []byte) error {
			r, err := decodeRow(id, value)
			if err == nil {
				known[r.ID] = r
			}
			return err
		})
	})
	if ok {
		x.known = known
	}
}

// save writes the changed run summaries to the index file, and deletes the summaries of runs that no longer exist.
func (x *Index) save() {
	ok := x.transact(true, func(tx *bolt.Tx) error {
		rows, err := tx.CreateBucketIfNotExists(layout())
		if err != nil {
			return err
		}
		rows.FillPercent = 1                                     // Fill pages completely, because rows rarely change.
		for _, id := range slices.Sorted(maps.Keys(x.unsaved)) { // bbolt inserts fastest in key order.
			if r := x.known[id]; r == nil {
				err = rows.Delete([]byte(id))
			} else {
				err = rows.Put([]byte(id), encodeRow(r))
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if ok {
		clear(x.unsaved)
	}
}

// transact runs one transaction on the index file and reports whether it succeeded. After a failure it removes the
// file, unless the cause was another process's lock or a missing permission.
func (x *Index) transact(write bool, do func(*bolt.Tx) error) bool {
	path := filepath.Join(x.store.Dir, indexFile)
	err := withBolt(path, write, do)
	if err != nil && !errors.Is(err, bolterrors.ErrTimeout) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
		_ = os.Remove(path) // If this fails too, listing runs is merely slower.
	}
	return err == nil
}

// withBolt opens the database for one transaction. bbolt panics on damaged pages, and causes a memory fault on a
// truncated file. Both are returned as errors.
func withBolt(path string, write bool, do func(*bolt.Tx) error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%s is damaged: %v", path, cause)
		}
	}()
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: !write, Timeout: indexLockTimeout})
	if err != nil {
		return err
	}
	// Do not defer Close for a write transaction. After a panic, it could wait for the writer's mutex forever.
	if write {
		return errors.Join(db.Update(do), db.Close())
	}
	defer db.Close()
	return db.View(do)
}

// rowHeader holds the fixed-size fields of a stored row. A stored row consists of a CRC-32 over its ID and content,
// this header, and the row's Text. The CRC is needed because bbolt does not checksum values.
type rowHeader struct {
	Begun, Changed, Size int64
	Ended, Lost          bool
}

func encodeRow(r *Row) []byte {
	// Appending cannot fail, because the header has a fixed size.
	value, _ := binary.Append(make([]byte, crc32.Size), binary.LittleEndian, rowHeader{r.Begun, r.Changed, r.Size, r.Ended, r.Lost})
	value = append(value, r.Text...)
	binary.LittleEndian.PutUint32(value, checksum([]byte(r.ID), value[crc32.Size:]))
	return value
}

func decodeRow(id, value []byte) (*Row, error) {
	if len(value) < crc32.Size || binary.LittleEndian.Uint32(value) != checksum(id, value[crc32.Size:]) {
		return nil, errors.New("a row of the index is damaged")
	}
	var h rowHeader
	n, err := binary.Decode(value[crc32.Size:], binary.LittleEndian, &h)
	r := &Row{ID: string(id), Begun: h.Begun, Changed: h.Changed, Size: h.Size, Ended: h.Ended, Lost: h.Lost}
	if text := value[crc32.Size+n:]; len(text) > 0 {
		r.Text = bytes.Clone(text) // The value is valid only during the transaction.
	}
	return r, err
}

func checksum(id, row []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(id), crc32.IEEETable, row)
}
