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

// ErrWrite means that a table cannot be written to its directory: use another one.
var ErrWrite = errors.New("cannot write its table")

// Writer takes a column record by record and makes it readable at random.
type Writer struct {
	store  *Store
	name   string // the file to blame
	number int    // of the column
	stride int64
	Expect int64 // bytes to come, as far as is known
	buf    []byte
	f      *datacache.Temp
	w      *bufio.Writer
	n      int64

	values  *Writer // of a column of variable length
	longest int
}

// NewWriter returns the writer of column number; name is the file to blame.
func (e *Store) NewWriter(name string, number int, p shard.Plane) *Writer {
	s := &Writer{store: e, name: name, number: number, stride: int64(p.Bytes())}
	if p.Variable {
		s.stride, s.values = shard.IndexBytes, &Writer{store: e, name: name, number: number, stride: 1}
	}
	return s
}

// put takes the next record.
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
		return fmt.Errorf("dataset: column %d of %s has %d bytes a record, the manifest says %d", s.number, s.name, len(b), s.stride)
	}
	_, err := s.Write(b)
	return err
}

// Write takes the next bytes of the column.
func (s *Writer) Write(b []byte) (int, error) {
	s.n += int64(len(b))
	if s.f == nil && int64(len(b)) <= s.store.Limit {
		s.store.Limit -= int64(len(b))
		if s.buf == nil && s.Expect <= s.store.Limit {
			s.buf = make([]byte, 0, s.Expect)
		}
		if need := int64(len(s.buf) + len(b)); need > int64(cap(s.buf)) { // append adds only a quarter, and would copy each byte four times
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

// spill moves the column to a file.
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

// Finish returns the column. The sink is used up.
func (s *Writer) Finish() (Column, error) {
	p := Column{Name: s.name, Stride: s.stride, Mem: s.buf}
	if s.f == nil {
		if cap(s.buf) > len(s.buf)+len(s.buf)/4 { // Limit does not count spare room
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

// scratchFile is the file of a column, which Close removes.
type scratchFile struct{ *datacache.Temp }

func (f scratchFile) Close() error {
	f.Discard()
	return nil
}

// Discard throws an unfinished column away.
func (s *Writer) Discard() {
	if s.values != nil {
		s.values.Discard()
	}
	if s.f != nil {
		s.f.Discard()
		s.f = nil
	}
}

// Fill makes a table of the records that produce puts: one slice a column of m.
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
			return fmt.Errorf("dataset: %s makes %d columns, the manifest has %d", name, len(columns), len(sinks))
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
