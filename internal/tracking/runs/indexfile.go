package runs

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"reflect"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// indexFile holds a checksum of four bytes and a savedIndex. It is a cache: a file that is missing,
// damaged or from another build is written anew, and a row counts only while the run.json that it
// describes has the same time and size.
const indexFile = ".index"

// maxUnsaved is the number of rows that are rather read again than the file written, which takes
// about as long.
const maxUnsaved = 64

type savedIndex struct {
	Layout string
	Rows   []*Row
}

// layout names the fields of a Summary: an index without one of them is outdated.
func layout() string {
	names := []string{"1"} // counts other changes of what the rows say
	for _, f := range reflect.VisibleFields(reflect.TypeFor[Summary]()) {
		names = append(names, f.Name)
	}
	return strings.Join(names, " ")
}

// load fills known with what the file says, if it can be used.
func (x *Index) load() {
	text, err := os.ReadFile(filepath.Join(x.store.Dir, indexFile))
	if err != nil || len(text) < 4 || binary.LittleEndian.Uint32(text) != crc32.ChecksumIEEE(text[4:]) {
		return
	}
	var saved savedIndex
	if gob.NewDecoder(bytes.NewReader(text[4:])).Decode(&saved) != nil || saved.Layout != layout() {
		return
	}
	for _, r := range saved.Rows {
		x.known[r.ID] = r
	}
}

// save writes the file. A store that cannot be written to has none.
func (x *Index) save() {
	x.unsaved = 0
	saved := savedIndex{Layout: layout()}
	for _, r := range x.known {
		saved.Rows = append(saved.Rows, r)
	}
	text := bytes.NewBuffer(make([]byte, 4))
	if err := gob.NewEncoder(text).Encode(saved); err != nil {
		return
	}
	sum(text.Bytes())
	f, err := os.CreateTemp(x.store.Dir, indexFile+"-*") // other processes write theirs
	if err != nil {
		return
	}
	_, err = f.Write(text.Bytes())
	if errors.Join(err, f.Close()) != nil || atomicfile.Rename(f.Name(), filepath.Join(x.store.Dir, indexFile)) != nil {
		_ = os.Remove(f.Name()) // a full disk
	}
}

// sum writes the checksum in front of the rest.
func sum(text []byte) { binary.LittleEndian.PutUint32(text, crc32.ChecksumIEEE(text[4:])) }
