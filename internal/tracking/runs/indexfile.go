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

// The index file is a bbolt database with one bucket, named by layout, that maps the IDs of ended
// runs to their rows. It is a cache: a file that is missing, damaged or of another layout is
// rebuilt, and a row counts only while its run.json has the same modification time and size.
//
// bbolt locks the file while it is open, so it is open for one transaction at a time. A process
// that does not get the lock soon reads the runs' own files, and saves its rows later.
const (
	// indexPrefix begins the names of this file and of the index of release 0.2.
	indexPrefix      = ".index"
	indexFile        = indexPrefix + ".db"
	indexLockTimeout = 250 * time.Millisecond
)

// maxUnsaved is the number of rows that cost about as much to read again as a synced transaction.
const maxUnsaved = 64

// layout names the fields of a Summary: an index with other fields is outdated.
func layout() []byte {
	name := []byte("2") // counts other changes of what the rows say
	for _, t := range []reflect.Type{reflect.TypeFor[Summary](), reflect.TypeFor[Trial]()} {
		for _, f := range reflect.VisibleFields(t) {
			name = append(append(name, ' '), f.Name...)
		}
	}
	return name
}

// load fills known with the rows of the file, if it can be used.
func (x *Index) load() {
	known := map[string]*Row{}
	ok := x.transact(false, func(tx *bolt.Tx) error {
		rows := tx.Bucket(layout())
		if rows == nil {
			return errors.New("the index has another layout")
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

// save writes the unsaved rows, and deletes those of runs that are gone.
func (x *Index) save() {
	ok := x.transact(true, func(tx *bolt.Tx) error {
		rows, err := tx.CreateBucketIfNotExists(layout())
		if err != nil {
			return err
		}
		rows.FillPercent = 1                                     // rows rarely change
		for _, id := range slices.Sorted(maps.Keys(x.unsaved)) { // bbolt inserts fastest in order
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

// transact runs one transaction and reports whether it succeeded. It removes a file that is
// unusable for any other reason than another process's lock or missing permission.
func (x *Index) transact(write bool, do func(*bolt.Tx) error) bool {
	path := filepath.Join(x.store.Dir, indexFile)
	err := withBolt(path, write, do)
	if err != nil && !errors.Is(err, bolterrors.ErrTimeout) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
		_ = os.Remove(path) // if this fails too, lists are only slower
	}
	return err == nil
}

// withBolt opens the database for one transaction. bbolt panics on damaged pages, and faults on a
// truncated file; both become errors.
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
	if write { // Close is not deferred: after a panic it could wait for the writer's mutex forever
		return errors.Join(db.Update(do), db.Close())
	}
	defer db.Close()
	return db.View(do)
}

// rowHeader is the stored form of a row, between a CRC-32 of ID and row, and the row's Text. bbolt
// has no checksums of its own for values.
type rowHeader struct {
	Begun, Changed, Size int64
	Ended, Lost          bool
}

func encodeRow(r *Row) []byte {
	value, _ := binary.Append(make([]byte, crc32.Size), binary.LittleEndian, rowHeader{r.Begun, r.Changed, r.Size, r.Ended, r.Lost}) // has a fixed size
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
		r.Text = bytes.Clone(text) // value ends with the transaction
	}
	return r, err
}

func checksum(id, row []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(id), crc32.IEEETable, row)
}
