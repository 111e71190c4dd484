package recordstore

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// A Table holds records in file order, whereas the shards of a preshuffled split hold them in a permuted order. This
// file has two ways to write such shards, which produce identical results:
//
//	gather    Each shard reads its records by random access. This suits large records and tables in memory.
//	scatter   One pass appends each record to a bucket for its shard. Each bucket is then reordered in memory.
//
// Scattering writes and reads the data one extra time, but avoids small random reads.

const (
	minRandomRead   = 64 << 10 // smallest record size, in bytes, for which a disk seek per record is acceptable
	minBucketBuffer = 16 << 10
	wordBytes       = 4 // size of a record index or a length field in a bucket
)

func (t *Table) suitsRandomReads(m *shard.Manifest) bool {
	return m.RecordBytes() >= minRandomRead || !slices.ContainsFunc(t.files(), func(p Column) bool { return p.File != nil })
}

// gather writes one shard of a preshuffled split by reading its records from the table in shuffled order.
func (t *Table) gather(w io.Writer, m *shard.Manifest, s shard.Shard) error {
	records := make([]int64, s.Records)
	for i := range records {
		records[i] = m.FileIndex(s.First + int64(i))
	}

	scratch := t.recordBuffer()
	return t.writeRecords(w, len(records),
		func(p *Column, i int) (int64, error) { return p.Length(scratch, records[i]) },
		func(p *Column, i int) ([]byte, error) { return p.Record(scratch, records[i]) })
}

// recordBuffer allocates a buffer that is large enough for one record of any column.
func (t *Table) recordBuffer() []byte {
	var size int
	for _, p := range t.Columns {
		size = max(size, int(p.Stride), p.Longest)
	}
	return make([]byte, size)
}

// writeRecords writes a shard of count records to w, one column at a time. It calls value exactly once for each record
// of each column. For a variable-length column, it first calls length for every record to build the index.
func (t *Table) writeRecords(w io.Writer, count int, length func(p *Column, i int) (int64, error), value func(p *Column, i int) ([]byte, error)) error {
	var run []byte
	for c := range t.Columns {
		p := &t.Columns[c]
		if err := writeIndex(w, p, count, length); err != nil {
			return err
		}

		for i := range count {
			b, err := value(p, i)
			if err != nil {
				return err
			}
			run = append(run, b...)
			if len(run) < checksumRun && i < count-1 {
				continue
			}

			t.watch(c, run)
			if _, err := w.Write(run); err != nil {
				return err
			}
			run = run[:0]
		}
	}
	return nil
}

// writeIndex writes the index of a variable-length column, with offsets that start at 0. It does nothing for a
// fixed-size column.
func writeIndex(to io.Writer, p *Column, count int, length func(p *Column, i int) (int64, error)) error {
	if p.values == nil {
		return nil
	}

	w := bufio.NewWriterSize(to, checksumRun)
	var entry [shard.IndexBytes]byte
	var offset uint64
	for i := range count {
		n, err := length(p, i)
		if err != nil {
			return err
		}
		binary.LittleEndian.PutUint64(entry[:], offset)
		offset += uint64(n)
		binary.LittleEndian.PutUint64(entry[8:], offset)
		_, _ = w.Write(entry[:]) // Ignore the error here, because Flush returns it.
	}
	return w.Flush()
}

// buckets is a temporary file with one region per shard. A region holds that shard's records, still in file order. Each
// record consists of its index within the shard, followed by its columns. A variable-length column is prefixed with its
// length.
type buckets struct {
	t       *Table
	m       *shard.Manifest
	file    *datacache.Temp
	starts  []int64 // file offset of each region, followed by the end of the last region
	consume bool
}

// scatter copies each record into the bucket of its shard. The caller must discard the buckets' temporary file.
func (t *Table) scatter(ctx context.Context, m *shard.Manifest, to Target) (_ *buckets, err error) {
	b := &buckets{t: t, m: m, consume: to.Consume}
	if err := b.layOut(ctx); err != nil {
		return nil, err
	}

	store := &Store{Spill: to.Spill}
	if b.file, err = datacache.Dir(store.directory()).Scratch(); err != nil {
		return nil, store.failed(t.Columns[0].Name, err)
	}
	if err := b.fill(ctx, store); err != nil {
		b.file.Discard()
		return nil, err
	}
	return b, nil
}

// layOut computes the size of each shard's region in the temporary file, and stores the offsets in b.starts.
func (b *buckets) layOut(ctx context.Context) error {
	sizes := make([]int64, len(b.m.Shards))
	fixed := int64(wordBytes)
	for _, p := range b.t.Columns {
		if p.values == nil {
			fixed += p.Stride
			continue
		}

		err := p.Scan(ctx, b.t.Records, func(record int64, entries []byte) {
			for entry := range slices.Chunk(entries, shard.IndexBytes) {
				begin, end := p.span(entry)
				sizes[shardOf(b.m, b.m.StoredIndex(record))] += wordBytes + end - begin
				record++
			}
		})
		if err != nil {
			return err
		}
	}

	b.starts = make([]int64, len(sizes)+1)
	for n, s := range b.m.Shards {
		b.starts[n+1] = b.starts[n] + sizes[n] + s.Records*fixed
	}
	return nil
}

func (b *buckets) fill(ctx context.Context, store *Store) error {
	const reportEvery = 1 << 10

	writers := make([]*bufio.Writer, len(b.m.Shards))
	for n := range writers {
		writers[n] = bufio.NewWriterSize(io.NewOffsetWriter(b.file, b.starts[n]), max(MemoryLimit/4/len(writers), minBucketBuffer))
	}

	columns, scratch, name := b.t.sequential(), b.t.recordBuffer(), b.t.Columns[0].Name
	var row []byte
	for i := range b.t.Records {
		if i%reportEvery == 0 {
			progress.Report(ctx, "shuffling the records of "+name, i, b.t.Records)
			if err := ctx.Err(); err != nil {
				return err
			}
		}

		stored := b.m.StoredIndex(i)
		n := shardOf(b.m, stored)
		row = binary.LittleEndian.AppendUint32(row[:0], uint32(stored-b.m.Shards[n].First))
		for c := range columns {
			value, err := columns[c].Record(scratch, i)
			if err != nil {
				return err
			}
			if columns[c].values != nil {
				row = binary.LittleEndian.AppendUint32(row, uint32(len(value)))
			}
			row = append(row, value...)
		}
		if _, err := writers[n].Write(row); err != nil {
			return store.failed(name, err)
		}
	}

	for _, w := range writers {
		if err := w.Flush(); err != nil {
			return store.failed(name, err)
		}
	}
	return nil
}

// maxLoaded returns how many buckets may be in memory at once. A bucket holds the records of one shard, before they are
// shuffled.
func (b *buckets) maxLoaded() int {
	return int(max(2*MemoryLimit/(b.starts[1]+8*b.m.Shards[0].Records), 1))
}

// writeShard loads bucket n into memory, and writes its records to w in their shuffled order.
func (b *buckets) writeShard(w io.Writer, n int) error {
	size := b.starts[n+1] - b.starts[n]
	region := Column{Name: b.t.Columns[0].Name, Stride: 1, File: b.file, Offset: b.starts[n]}
	data, err := region.View(make([]byte, size), 0, size)
	if err != nil {
		return err
	}
	if b.consume {
		// Ignore the error: if the space cannot be freed now, it is freed when the file is discarded.
		_ = b.file.Free(b.starts[n], size)
	}

	word := func(at int64) int64 { return int64(binary.LittleEndian.Uint32(data[at:])) }
	span := func(p *Column, at int64) (begin, end int64) {
		if p.values == nil {
			return at, at + p.Stride
		}
		return at + wordBytes, at + wordBytes + word(at)
	}

	next := make([]int64, b.m.Shards[n].Records) // for each record, the offset in data of its next column to write
	for at := int64(0); at < size; {
		next[word(at)] = at + wordBytes
		at += wordBytes
		for c := range b.t.Columns {
			_, at = span(&b.t.Columns[c], at)
		}
	}

	return b.t.writeRecords(w, len(next),
		func(_ *Column, i int) (int64, error) { return word(next[i]), nil },
		func(p *Column, i int) ([]byte, error) {
			begin, end := span(p, next[i])
			next[i] = end
			return data[begin:end], nil
		})
}

// sequential returns copies of the table's columns that use buffered sequential reads. The caller must read each record
// exactly once, in order.
func (t *Table) sequential() []Column {
	buffer := min(checksumRun, MemoryLimit/4/len(t.Columns))
	readAhead := func(p Column, size int64) *Column {
		if p.File != nil {
			p.File = sequentialFile{p.File, bufio.NewReaderSize(io.NewSectionReader(p.File, p.Offset, size), buffer)}
		}
		return &p
	}

	var columns []Column
	for _, p := range t.Columns {
		if p.values != nil {
			p.values = readAhead(*p.values, p.Size)
		}
		columns = append(columns, *readAhead(p, t.Records*p.Stride))
	}
	return columns
}

// sequentialFile implements ReadAt with a buffered reader. It ignores the offset, so each read must start where the
// previous one ended.
type sequentialFile struct {
	io.Closer
	r *bufio.Reader
}

func (f sequentialFile) ReadAt(b []byte, _ int64) (int, error) { return io.ReadFull(f.r, b) }
