package raftnode

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// A journal stores the Raft log on file systems without file locks, where bbolt cannot open a file. It keeps all values
// in memory. That is affordable because Raft's snapshots limit the log to a few thousand entries. The file consists of
// journalMagic followed by records, with big-endian numbers:
//
//	record  length of the body (8 bytes), CRC-32 of that length (4), CRC-32 of the body (4), body
//	body    for each value: bucket, key and value, each preceded by its length (4)
//
// put appends one record and syncs it. A crash can therefore leave only the last record incomplete, and that record is
// dropped on loading. deleteRange and openJournal rewrite the whole file.
type journal struct {
	path   string
	noSync bool

	writing sync.Mutex // writing guards the three fields below. It must be acquired before mu.
	file    *os.File   // file is nil if the file must be rewritten before the next append.
	size    int64      // size is the file offset at which the last complete record ends.
	closed  bool

	mu      sync.RWMutex // mu guards the fields below. Reading them requires mu, and changing them requires both mutexes.
	entries map[uint64][]byte
	vars    map[string][]byte
	first   uint64 // the lowest index in entries; 0 if there is none
	last    uint64
}

const (
	journalMagic = "lockstep raft journal 1\n"
	recordHeader = 16
)

// isJournal reports whether the file at path is a journal.
func isJournal(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	magic := make([]byte, len(journalMagic))
	_, err = io.ReadFull(f, magic)
	return err == nil && string(magic) == journalMagic
}

// openJournal opens or creates a journal. It always replaces the file with a new copy, so that a previous lock holder
// that still has the old file open cannot modify the journal.
func openJournal(path string, noSync bool) (database, error) {
	j := newJournal(path, noSync)
	text, err := os.ReadFile(path)
	if err == nil {
		err = j.load(text)
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = j.replace(j.entries)
	}
	if err != nil {
		return nil, err
	}
	return j, nil
}

func newJournal(path string, noSync bool) *journal {
	return &journal{path: path, noSync: noSync, entries: map[uint64][]byte{}, vars: map[string][]byte{}}
}

// load parses the content of a journal file into memory.
func (j *journal) load(text []byte) error {
	rest, ok := bytes.CutPrefix(text, []byte(journalMagic))
	if !ok {
		return damaged("it does not start with the header of a Raft journal")
	}
	for body := recordAt(rest); body != nil; body = recordAt(rest) {
		rest = rest[recordHeader+len(body):]
		for len(body) > 0 {
			var fields [3][]byte
			for i := range fields {
				if len(body) < 4 || uint64(binary.BigEndian.Uint32(body)) > uint64(len(body)-4) {
					return damaged("a value is cut off")
				}
				end := 4 + int(binary.BigEndian.Uint32(body))
				fields[i], body = body[4:end], body[end:]
			}
			if err := j.setLocked(fields[0], pair{fields[1], bytes.Clone(fields[2])}); err != nil {
				return damaged(err)
			}
		}
	}
	// A crash can leave garbage at the end of the file. If an intact record follows the garbage, though, the file is
	// damaged.
	for i := range rest {
		if recordAt(rest[i:]) != nil {
			return damaged(fmt.Sprintf("the record at byte %d fails its checksum, and is not the last", len(text)-len(rest)))
		}
	}
	return nil
}

// recordAt returns the body of the record at the start of text, or nil if that record is incomplete or fails its
// checksum.
func recordAt(text []byte) []byte {
	if len(text) < recordHeader {
		return nil
	}
	n := binary.BigEndian.Uint64(text)
	if n > uint64(len(text)-recordHeader) || crc32.ChecksumIEEE(text[:8]) != binary.BigEndian.Uint32(text[8:]) {
		return nil
	}
	if body := text[recordHeader:][:n]; crc32.ChecksumIEEE(body) == binary.BigEndian.Uint32(text[12:]) {
		return body
	}
	return nil
}

func encodeRecord(bucket []byte, pairs ...pair) []byte {
	b := make([]byte, recordHeader)
	for _, p := range pairs {
		for _, field := range [][]byte{bucket, p.key, p.value} {
			b = append(binary.BigEndian.AppendUint32(b, uint32(len(field))), field...)
		}
	}
	return seal(b)
}

// seal fills in the length and the checksums in the header of the record b.
func seal(b []byte) []byte {
	binary.BigEndian.PutUint64(b, uint64(len(b)-recordHeader))
	binary.BigEndian.PutUint32(b[8:], crc32.ChecksumIEEE(b[:8]))
	binary.BigEndian.PutUint32(b[12:], crc32.ChecksumIEEE(b[recordHeader:]))
	return b
}

// setLocked stores a key and its value in the in-memory copy of the journal.
func (j *journal) setLocked(bucket []byte, p pair) error {
	switch {
	case bytes.Equal(bucket, varBucket()):
		j.vars[string(p.key)] = p.value
	case bytes.Equal(bucket, logBucket()) && len(p.key) == 8:
		index := binary.BigEndian.Uint64(p.key)
		if len(j.entries) == 0 {
			j.first = math.MaxUint64
		}
		j.entries[index], j.first, j.last = p.value, min(j.first, index), max(j.last, index)
	default:
		return fmt.Errorf("the Raft journal cannot store a key of %d bytes in the bucket %.20q; this is a bug in lockstep", len(p.key), bucket)
	}
	return nil
}

// replace atomically rewrites the file with all variables and the given log entries. The caller must hold j.writing.
func (j *journal) replace(entries map[uint64][]byte) error {
	if j.closed {
		return fs.ErrClosed
	}
	if j.file != nil {
		_ = j.file.Close() // Ignore the error: all records were already synced.
		j.file = nil
	}
	tmp, err := os.OpenFile(j.path+atomicfile.TempSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	var size int64
	err = atomicfile.WriteVia(tmp, j.path, func(to io.Writer) error {
		w := bufio.NewWriter(to)
		write := func(b []byte) {
			n, _ := w.Write(b) // Ignore the error here, because Flush returns it.
			size += int64(n)
		}
		write([]byte(journalMagic))
		for _, name := range slices.Sorted(maps.Keys(j.vars)) {
			write(encodeRecord(varBucket(), pair{[]byte(name), j.vars[name]}))
		}
		for _, index := range slices.Sorted(maps.Keys(entries)) {
			write(encodeRecord(logBucket(), pair{key(index), entries[index]}))
		}
		// End with an empty record, so that damage to the last real record is not mistaken for an interrupted write.
		write(encodeRecord(nil))
		return w.Flush()
	})
	if err == nil {
		j.size = size
		j.file, err = os.OpenFile(j.path, os.O_WRONLY, 0)
	}
	return err
}

func (j *journal) put(bucket []byte, pairs ...pair) error {
	j.writing.Lock()
	defer j.writing.Unlock()
	if j.file == nil {
		if err := j.replace(j.entries); err != nil {
			return err
		}
	}
	record := encodeRecord(bucket, pairs...)
	_, err := j.file.WriteAt(record, j.size)
	if err == nil && !j.noSync {
		err = j.file.Sync()
	}
	if err != nil {
		_ = j.file.Truncate(j.size) // Remove the partial record. If that fails too, the next record overwrites it.
		return err
	}
	j.size += int64(len(record))
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, p := range pairs {
		err = errors.Join(err, j.setLocked(bucket, pair{p.key, bytes.Clone(p.value)}))
	}
	return err
}

func (j *journal) deleteRange(low, high uint64) error {
	j.writing.Lock()
	defer j.writing.Unlock()
	kept := maps.Clone(j.entries)
	maps.DeleteFunc(kept, func(index uint64, _ []byte) bool { return low <= index && index <= high })
	if err := j.replace(kept); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entries, j.first, j.last = kept, 0, 0
	if all := slices.Collect(maps.Keys(kept)); len(all) > 0 {
		j.first, j.last = slices.Min(all), slices.Max(all)
	}
	return nil
}

func (j *journal) read(bucket, key []byte, use func(value []byte) error) error {
	j.mu.RLock()
	defer j.mu.RUnlock()
	if bytes.Equal(bucket, varBucket()) {
		return use(j.vars[string(key)])
	}
	return use(j.entries[binary.BigEndian.Uint64(key)])
}

func (j *journal) scan(use func(index uint64, entry []byte) error) error {
	j.mu.RLock()
	defer j.mu.RUnlock()
	for _, index := range slices.Sorted(maps.Keys(j.entries)) {
		if err := use(index, j.entries[index]); err != nil {
			return err
		}
	}
	return nil
}

func (j *journal) bounds() (first, last uint64, err error) {
	j.mu.RLock()
	defer j.mu.RUnlock()
	return j.first, j.last, nil
}

// Close closes the file.
func (j *journal) Close() (err error) {
	j.writing.Lock()
	defer j.writing.Unlock()
	if j.file != nil {
		err = j.file.Close()
	}
	j.file, j.closed = nil, true
	return err
}
