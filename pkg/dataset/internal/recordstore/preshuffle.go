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

// A table has the order of the files, and the shards of a preshuffled split are made from it in one of two ways, with equal results:
//
//	gather    each shard reads its records at random: for large records, and for tables in memory
//	scatter   one pass appends each record to the bucket of its shard; then each bucket is ordered in memory
//
// Scattering writes and reads the data once more, but never in small pieces.

const (
	minRandomRead   = 64 << 10 // bytes of a record that is worth a seek
	minBucketBuffer = 16 << 10
	wordBytes       = 4 // of an index or a length in a bucket
)

func (t *Table) suitsRandomReads(m *shard.Manifest) bool {
	return m.RecordBytes() >= minRandomRead || !slices.ContainsFunc(t.files(), func(p Column) bool { return p.File != nil })
}

// gather writes a shard of a preshuffled split.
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

// recordBuffer returns room for one record of any column.
func (t *Table) recordBuffer() []byte {
	var size int
	for _, p := range t.Columns {
		size = max(size, int(p.Stride), p.Longest)
	}
	return make([]byte, size)
}

// writeRecords writes a shard of count records. It asks for each value once, column after column, and before that for the lengths
// of a column of variable length.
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
			if run = append(run, b...); len(run) < checksumRun && i < count-1 {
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

// writeIndex writes the index of a column, if it has one. Its offsets begin at 0.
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
		_, _ = w.Write(entry[:]) // Flush returns the error
	}
	return w.Flush()
}

// buckets is a temporary file with a region for each shard, which has its records in the order of the table. A record
// is its index in the shard, followed by its columns; those of variable length begin with their length.
type buckets struct {
	t       *Table
	m       *shard.Manifest
	file    *datacache.Temp
	starts  []int64 // of the regions; the last entry is the end
	consume bool
}

// scatter distributes the records to buckets. The caller must discard their file.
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

// layOut sets starts.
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
	const reportEvery = 1 << 10 // records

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

// maxLoaded returns how many buckets may be in memory at once.
func (b *buckets) maxLoaded() int {
	return int(max(2*MemoryLimit/(b.starts[1]+8*b.m.Shards[0].Records), 1))
}

// writeShard loads bucket n, and writes it as a shard.
func (b *buckets) writeShard(w io.Writer, n int) error {
	size := b.starts[n+1] - b.starts[n]
	region := Column{Name: b.t.Columns[0].Name, Stride: 1, File: b.file, Offset: b.starts[n]}
	data, err := region.View(make([]byte, size), 0, size)
	if err != nil {
		return err
	}
	if b.consume {
		_ = b.file.Free(b.starts[n], size) // otherwise Discard frees it
	}

	word := func(at int64) int64 { return int64(binary.LittleEndian.Uint32(data[at:])) }
	span := func(p *Column, at int64) (begin, end int64) {
		if p.values == nil {
			return at, at + p.Stride
		}
		return at + wordBytes, at + wordBytes + word(at)
	}

	next := make([]int64, b.m.Shards[n].Records) // where the next column of each record is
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

// sequential returns copies of the columns that read ahead. Each record must be read once, in order.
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

// sequentialFile is a file in which each read begins where the last one ended.
type sequentialFile struct {
	io.Closer
	r *bufio.Reader
}

func (f sequentialFile) ReadAt(b []byte, _ int64) (int, error) { return io.ReadFull(f.r, b) }
