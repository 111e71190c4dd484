package recordstore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Table is all records of a split, readable at random.
type Table struct {
	First   int64 // the number of the first record, if the table is a stored shard
	Records int64
	Columns []Column // in the manifest's order
	// Watch is called with records of a column when shards are made, in any order, or is nil.
	Watch    func(column int, records []byte)
	watching sync.Mutex // held while Watch runs

	stored bool      // it is a stored shard, and not all records in the order of the files
	shard  io.Closer // the one file of all columns of a stored shard, or nil
}

// Column is one column of all records: record i at stride*i, in memory or in a
// file.
type Column struct {
	Name   string // the file to blame
	Stride int64
	Mem    []byte
	File   datacache.File
	Offset int64

	// A column of variable length is an index into values, which holds the bytes of all records.
	values  *Column
	base    uint64 // the offset that the index has for the first byte of values
	Size    int64  // bytes of values
	Longest int    // bytes of the longest record, if the table was filled
}

// Record returns the bytes of record i, as view does.
func (p *Column) Record(scratch []byte, i int64) ([]byte, error) {
	b, err := p.View(scratch, i, 1)
	if err != nil || p.values == nil {
		return b, err
	}
	begin, end := p.span(b)
	if end-begin > int64(len(scratch)) && p.values.File != nil {
		return nil, &datafile.Error{File: p.Name, Record: i, HasRecord: true, Msg: "is longer than the manifest allows; restore the file or submit the job again"}
	}
	return p.values.View(scratch, begin, end-begin)
}

// Length returns the number of bytes in record i of a column of variable length.
func (p *Column) Length(scratch []byte, i int64) (int64, error) {
	b, err := p.View(scratch, i, 1)
	if err != nil {
		return 0, err
	}
	begin, end := p.span(b)
	return end - begin, nil
}

// span returns the range of values that entries of an index cover. It is within bounds even if
// the index is damaged, which the checksum reveals.
func (p *Column) span(entries []byte) (begin, end int64) {
	last := min(binary.LittleEndian.Uint64(entries[len(entries)-8:])-p.base, uint64(p.Size))
	return int64(min(binary.LittleEndian.Uint64(entries)-p.base, last)), int64(last)
}

// files returns the columns, and the values of those of variable length.
func (t *Table) files() []Column {
	all := slices.Clone(t.Columns)
	for _, p := range t.Columns {
		if p.values != nil {
			all = append(all, *p.values)
		}
	}
	return all
}

// View returns the bytes of n records from first. It reads into scratch, which
// must have room, unless they are in memory.
func (p *Column) View(scratch []byte, first, n int64) ([]byte, error) {
	if p.File == nil {
		return p.Mem[first*p.Stride : (first+n)*p.Stride], nil
	}
	b := scratch[:n*p.Stride]
	if read, err := p.File.ReadAt(b, p.Offset+first*p.Stride); read < len(b) {
		if err == io.EOF {
			err = errors.New("the file became shorter")
		}
		return nil, &datafile.Error{File: p.Name, Record: first, HasRecord: true, Err: err,
			Msg: fmt.Sprintf("cannot be read: %v; restore the file or submit the job again", err)}
	}
	return b, nil
}

// Close closes the table's files, and removes the temporary ones.
func (t *Table) Close() error {
	if t.shard != nil {
		return t.shard.Close()
	}
	var errs []error
	for _, p := range t.files() {
		if p.File != nil {
			errs = append(errs, p.File.Close())
		}
	}
	return errors.Join(errs...)
}

// checksumRun is the number of bytes of a shard that are read at a time.
const checksumRun = 1 << 18

// watch passes records of a column of fixed size to Watch.
func (t *Table) watch(column int, records []byte) {
	if t.Watch != nil && t.Columns[column].values == nil {
		t.watching.Lock()
		defer t.watching.Unlock()
		t.Watch(column, records)
	}
}

// writeShard writes a run of records as a shard.
func (t *Table) writeShard(w io.Writer, s shard.Shard) error {
	var scratch []byte
	write := func(p *Column, first, end int64, seen func([]byte)) error {
		run := max(checksumRun/p.Stride, 1)
		if need := min(run, end-first) * p.Stride; p.File != nil && int64(len(scratch)) < need {
			scratch = make([]byte, need)
		}
		for ; first < end; first += run {
			b, err := p.View(scratch, first, min(run, end-first))
			if err == nil {
				_, err = w.Write(b)
			}
			if err != nil {
				return err
			}
			seen(b)
		}
		return nil
	}
	for i := range t.Columns {
		p := &t.Columns[i]
		begin, end := p.Size, int64(0)
		err := write(p, s.First, s.First+s.Records, func(b []byte) {
			if p.values != nil {
				from, to := p.span(b)
				begin, end = min(begin, from), max(end, to)
			}
			t.watch(i, b)
		})
		if err == nil && p.values != nil {
			err = write(p.values, begin, end, func([]byte) {})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Scan calls f with runs of whole records, in order; first is the number of the
// first of them. The bytes are valid until f returns.
func (p *Column) Scan(ctx context.Context, records int64, f func(first int64, b []byte)) error {
	run := max(checksumRun/p.Stride, 1)
	var scratch []byte
	if p.File != nil {
		scratch = make([]byte, run*p.Stride)
	}
	for first := int64(0); first < records; first += run {
		if err := ctx.Err(); err != nil {
			return err
		}
		progress.Advance(ctx)
		b, err := p.View(scratch, first, min(run, records-first))
		if err != nil {
			return err
		}
		f(first, b)
	}
	return nil
}
