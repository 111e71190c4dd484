package recordstore

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// ErrWrite is returned if a table's temporary files cannot be written. The caller should use a different directory.
var ErrWrite = errors.New("cannot write the encoded records")

// Writer builds one Column by appending records. It buffers them in memory, and spills to a temporary file when the
// Store's memory budget runs out.
type Writer struct {
	store  *Store
	name   string // name of the data file, for error messages
	number int    // index of the column in its table
	stride int64
	Expect int64 // expected total size in bytes, used to preallocate the buffer; 0 if unknown
	buf    []byte
	f      *datacache.Temp
	w      *bufio.Writer
	n      int64

	values  *Writer // receives the record bytes of a variable-length column; nil for a fixed-size column
	longest int
}

// NewWriter returns a Writer for the column with the given index and layout. name is the data file to mention in error
// messages.
func (e *Store) NewWriter(name string, number int, p shard.Plane) *Writer {
	s := &Writer{store: e, name: name, number: number, stride: int64(p.Bytes())}
	if p.Variable {
		s.stride, s.values = shard.IndexBytes, &Writer{store: e, name: name, number: number, stride: 1}
	}
	return s
}

// put appends one record to the column.
func (s *Writer) put(b []byte) error {
	if s.values != nil {
		var entry [shard.IndexBytes]byte
		binary.LittleEndian.PutUint64(entry[:], uint64(s.values.n))
		binary.LittleEndian.PutUint64(entry[8:], uint64(s.values.n)+uint64(len(b)))
		if _, err := s.values.Write(b); err != nil {
			return err
		}
		s.longest, b = max(s.longest, len(b)), entry[:]
	}
	if int64(len(b)) != s.stride {
		return fmt.Errorf("dataset: column %d of %s has %d bytes per record, but the manifest declares %d", s.number, s.name, len(b), s.stride)
	}
	_, err := s.Write(b)
	return err
}

// Write appends raw bytes to the column.
func (s *Writer) Write(b []byte) (int, error) {
	s.n += int64(len(b))
	if s.f == nil && int64(len(b)) <= s.store.Limit {
		s.store.Limit -= int64(len(b))
		if s.buf == nil && s.Expect <= s.store.Limit {
			s.buf = make([]byte, 0, s.Expect)
		}
		// Double the buffer explicitly. append grows large slices by only a quarter, which would copy each byte about
		// four times.
		if need := int64(len(s.buf) + len(b)); need > int64(cap(s.buf)) {
			s.buf = append(make([]byte, 0, need+min(need, s.store.Limit)), s.buf...)
		}
		s.buf = append(s.buf, b...)
		return len(b), nil
	}
	if s.f == nil {
		if err := s.spill(); err != nil {
			return 0, s.failed(err)
		}
	}
	if _, err := s.w.Write(b); err != nil {
		return 0, s.failed(err)
	}
	return len(b), nil
}

// spill moves the column's buffered data to a temporary file, and returns that memory to the Store's budget.
func (s *Writer) spill() error {
	f, err := datacache.Dir(s.store.directory()).Scratch()
	if err != nil {
		return err
	}
	s.f, s.w = f, bufio.NewWriterSize(f, 1<<18)
	s.store.Limit += int64(len(s.buf))
	_, err = s.w.Write(s.buf)
	s.buf = nil
	return err
}

func (s *Writer) failed(err error) error { return s.store.failed(s.name, err) }

func (e *Store) failed(name string, err error) error {
	return fmt.Errorf("%s: %w in %s: %w; free space there or choose another directory", name, ErrWrite, e.directory(), err)
}

// Finish flushes the data and returns the completed column. The Writer must not be written to afterwards.
func (s *Writer) Finish() (Column, error) {
	p := Column{Name: s.name, Stride: s.stride, Mem: s.buf}
	if s.f == nil {
		// Release excess capacity, because the memory budget counts only the bytes in use.
		if cap(s.buf) > len(s.buf)+len(s.buf)/4 {
			p.Mem = bytes.Clone(s.buf)
		}
		return p, nil
	}
	if err := s.w.Flush(); err != nil {
		return p, s.failed(err)
	}
	p.File, s.f = scratchFile{s.f}, nil
	return p, nil
}

// scratchFile is a temporary file that backs a column. Close deletes the file.
type scratchFile struct{ *datacache.Temp }

func (f scratchFile) Close() error {
	f.Discard()
	return nil
}

// Discard deletes the temporary file of an unfinished column. It does nothing after Finish has succeeded.
func (s *Writer) Discard() {
	if s.values != nil {
		s.values.Discard()
	}
	if s.f != nil {
		s.f.Discard()
		s.f = nil
	}
}

// Fill builds a table with the columns that m describes. It calls produce, which must call put once per record, with
// one byte slice for each column.
func (e *Store) Fill(name string, m *shard.Manifest, produce func(put func(columns ...[]byte) error) error) (*Table, error) {
	if e.Records*m.RecordBytes() > e.Limit {
		e.Limit = 0
	}
	sinks := make([]*Writer, len(m.Planes))
	for i, p := range m.Planes {
		sinks[i] = e.NewWriter(name, i, p)
		sinks[i].Expect = e.Records * sinks[i].stride
		defer sinks[i].Discard()
	}
	t := &Table{}
	err := produce(func(columns ...[]byte) error {
		t.Records++
		if len(columns) != len(sinks) {
			return fmt.Errorf("dataset: %s produces %d columns, but the manifest declares %d", name, len(columns), len(sinks))
		}
		for i, b := range columns {
			if err := sinks[i].put(b); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, s := range sinks {
		p, err := s.Finish()
		if err != nil {
			return nil, errors.Join(err, t.Close())
		}
		t.Columns = append(t.Columns, p)
		if s.values != nil {
			values, err := s.values.Finish()
			if err != nil {
				return nil, errors.Join(err, t.Close())
			}
			last := &t.Columns[len(t.Columns)-1]
			last.values, last.Size, last.Longest = &values, s.values.n, s.longest
		}
	}
	return t, nil
}
