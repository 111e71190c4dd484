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
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Table gives random access to the encoded records of a split, or of one stored shard.
type Table struct {
	First   int64 // if the table is a stored shard, the index of its first record within the split
	Records int64
	Columns []Column // Columns holds the stored columns, in the order in which the manifest lists them.
	// Watch, if not nil, is called with runs of records from each fixed-size column while shards are written. The runs
	// arrive in no particular order.
	Watch    func(column int, records []byte)
	watching sync.Mutex // held while Watch runs

	stored bool      // The table is a single stored shard, rather than the whole split in file order.
	shard  io.Closer // the file that backs all columns of a stored shard; nil otherwise
}

// Column holds one column of a table, either in memory or in a file. Record i starts at byte i*Stride.
type Column struct {
	Name   string // name of the data file, for error messages
	Stride int64
	Mem    []byte
	File   datacache.File
	Offset int64

	// values holds the bytes of all records if the column has a variable length. The column's own fixed-size entries
	// then form an index, in which each entry is a pair of offsets into those bytes.
	values  *Column
	base    uint64 // base is the offset that the index of a variable-length column uses for the first byte of its record data.
	Size    int64  // Size is the total size, in bytes, of the record data of a variable-length column.
	Longest int    // size of the longest record, in bytes; set only by Store.Fill
}

// Record returns the bytes of record i. If the column is in a file, it reads them into scratch, which must be large
// enough.
func (p *Column) Record(scratch []byte, i int64) ([]byte, error) {
	b, err := p.View(scratch, i, 1)
	if err != nil || p.values == nil {
		return b, err
	}
	begin, end := p.span(b)
	if end-begin > int64(len(scratch)) && p.values.File != nil {
		return nil, &datafile.Error{File: p.Name, Record: i, HasRecord: true, Msg: "the file has changed since the job was submitted: this " +
			"record is longer than any that it had then; restore the file or submit the job again"}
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

// span returns the byte range in p.values that a run of index entries covers. It clamps the range to valid bounds, so
// that a damaged index cannot cause a panic. The shard's checksum detects such damage.
func (p *Column) span(entries []byte) (begin, end int64) {
	last := min(binary.LittleEndian.Uint64(entries[len(entries)-8:])-p.base, uint64(p.Size))
	return int64(min(binary.LittleEndian.Uint64(entries)-p.base, last)), int64(last)
}

// files returns every Column that may own a file: the table's columns, plus the value storage of its variable-length
// columns.
func (t *Table) files() []Column {
	all := slices.Clone(t.Columns)
	for _, p := range t.Columns {
		if p.values != nil {
			all = append(all, *p.values)
		}
	}
	return all
}

// View returns the bytes of n consecutive records, starting at the given record index. If the column is in memory, the
// result aliases that memory. Otherwise the bytes are read into the scratch buffer, which must be large enough.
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

// checksumRun is the size, in bytes, of the chunks in which a shard's data are read and written.
const checksumRun = 1 << 18

// watch passes a run of records to t.Watch, if that is set and the column has a fixed size.
func (t *Table) watch(column int, records []byte) {
	if t.Watch != nil && t.Columns[column].values == nil {
		t.watching.Lock()
		defer t.watching.Unlock()
		t.Watch(column, records)
	}
}

// writeShard writes the consecutive records of shard s to w, one column at a time.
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

// Scan reads the column in order and calls f with runs of whole records. first is the index of the first record in the
// run. The bytes are valid only until f returns.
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
