package recordstore

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"sync/atomic"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Target says where the shards of a table go. With the zero value they are only hashed.
type Target struct {
	Cache datacache.Dir
	Keep  []string // shards that must not be evicted for them
	Spill string   // as Store.Spill
	// Consume frees the disk space of the table's temporary files while they are read, so that the disk
	// holds each record only once. That is slower, and the table can only be closed afterwards.
	Consume bool
}

// Save makes the shards of m in one pass over the table, on all cores. It fills in the checksums that m lacks,
// and compares the others. stored is false if the cache could not take all shards.
func (t *Table) Save(ctx context.Context, m *shard.Manifest, to Target) (stored bool, err error) {
	size := m.Records * m.RecordBytes()
	growth := size
	if to.Consume {
		growth = max(size-t.consume(), 0)
	}
	if to.Cache.MakeRoom(growth, to.Keep) != nil {
		to.Cache = ""
	}

	write, threads := t.inStoredOrder(m), runtime.GOMAXPROCS(0)
	if m.Preshuffled && !t.suitsRandomReads(m) {
		b, err := t.scatter(ctx, m, to)
		if err != nil {
			return false, err
		}
		defer b.file.Discard()
		write, threads = b.writeShard, min(threads, b.maxLoaded())
	}

	var done, added atomic.Int64
	err = eachShard(ctx, m, threads, func(ctx context.Context, n int) error {
		w := to.Cache.NewShard()
		defer w.Discard()
		if err := write(w, n); err != nil {
			return err
		}

		if m.Shards[n].SHA256 == "" {
			m.Shards[n].SHA256 = w.Name()
		}
		if err := t.compare(m, n, w.Name()); err != nil {
			return err
		}
		if w.Commit(ctx) == nil {
			added.Add(1)
		}
		if size > MemoryLimit {
			progress.Report(ctx, fmt.Sprintf("writing the shards of the %s set", m.Split), done.Add(1), int64(len(m.Shards)))
		}
		return nil
	})
	return int(added.Load()) == len(m.Shards), err
}

// check compares the table with the checksum of shard n, which it writes to w.
func (t *Table) check(w *datacache.ShardWriter, m *shard.Manifest, n int) error {
	if err := t.inStoredOrder(m)(w, n); err != nil {
		return err
	}
	return t.compare(m, n, w.Name())
}

func (t *Table) compare(m *shard.Manifest, n int, sum string) error {
	s := m.Shards[n]
	if sum == s.SHA256 {
		return nil
	}

	records := fmt.Sprintf("records %d to %d", s.First, s.First+s.Records-1)
	if m.Preshuffled {
		records = "records from all parts of the data"
	}
	return &datafile.Error{File: t.Columns[0].Name, Msg: fmt.Sprintf(
		"shard %d (%s) differs from what was submitted: sha256 %.12s…, the manifest says %.12s…; "+
			"restore the file or submit the job again, also if lockstep was upgraded since and now reads the file correctly",
		n, records, sum, s.SHA256)}
}

// inStoredOrder returns a function that writes shard n straight from the table.
func (t *Table) inStoredOrder(m *shard.Manifest) func(w io.Writer, n int) error {
	return func(w io.Writer, n int) error {
		if m.Preshuffled {
			return t.gather(w, m, m.Shards[n])
		}
		return t.writeShard(w, m.Shards[n])
	}
}

// consume lets each byte of the temporary files be read only once, and returns how many bytes that will free.
// The index of a column of variable length is read several times, and stays.
func (t *Table) consume() (freed int64) {
	for i := range t.Columns {
		p := &t.Columns[i]
		size := t.Records * p.Stride
		if p.values != nil {
			p, size = p.values, p.Size
		}
		if f, ok := p.File.(scratchFile); ok && f.Free(size, 1) == nil { // beyond its end, to try the file system
			p.File = consumedFile{f}
			freed += size
		}
	}
	return freed
}

// consumedFile frees what is read from it.
type consumedFile struct{ scratchFile }

func (f consumedFile) ReadAt(b []byte, offset int64) (int, error) {
	const block = 4 << 10 // less frees nothing

	n, err := f.scratchFile.ReadAt(b, offset)
	if n >= block {
		_ = f.Free(offset, int64(n)) // otherwise Close frees it
	}
	return n, err
}
