package recordstore

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"sync/atomic"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Target specifies where Save stores a table's shards. With the zero value, the shards are only hashed and not stored.
type Target struct {
	Cache datacache.Dir
	Keep  []string // cached shards that must not be evicted to free space for the new ones
	Spill string   // directory for temporary files; "" selects the system default
	// Consume frees the disk space of the table's temporary files as they are read, so that each record is on disk only
	// once. This is slower, and afterwards the table can no longer be read, only closed.
	Consume bool
}

// Save writes the shards of m in one pass over the table, using all cores. It fills in the checksums that m lacks, and
// verifies those that m already has. stored is false if some shard could not be added to the cache.
func (t *Table) Save(ctx context.Context, m *shard.Manifest, to Target) (stored bool, err error) {
	size := m.Records * m.RecordBytes()
	growth := size
	if to.Consume {
		growth = max(size-t.consume(), 0)
	}
	// If the cache has too little space, still compute the checksums, but do not store the shards.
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

// check writes shard n from the table to w, and verifies that its checksum matches the manifest.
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
		"the data differs from what was submitted with the job: shard %d (%s) has the sha256 %.12s… instead of %.12s…. Restore the file or "+
			"submit the job again. This can also happen if lockstep was upgraded and now reads the file differently",
		n, records, sum, s.SHA256)}
}

// inStoredOrder returns a function that writes shard n by reading its records directly from the table, without first
// distributing them to a temporary file.
func (t *Table) inStoredOrder(m *shard.Manifest) func(w io.Writer, n int) error {
	return func(w io.Writer, n int) error {
		if m.Preshuffled {
			return t.gather(w, m, m.Shards[n])
		}
		return t.writeShard(w, m.Shards[n])
	}
}

// consume makes the table's temporary files free their disk space as they are read, so each byte can be read only once.
// It returns the number of bytes that will be freed. The index of a variable-length column is exempt, because it is
// read several times.
func (t *Table) consume() (freed int64) {
	for i := range t.Columns {
		p := &t.Columns[i]
		size := t.Records * p.Stride
		if p.values != nil {
			p, size = p.values, p.Size
		}
		// Test whether the file system supports freeing ranges, by freeing a byte past the end of the data.
		if f, ok := p.File.(scratchFile); ok && f.Free(size, 1) == nil {
			p.File = consumedFile{f}
			freed += size
		}
	}
	return freed
}

// consumedFile is a temporary file that frees the disk space of each range as soon as it has been read.
type consumedFile struct{ scratchFile }

func (f consumedFile) ReadAt(b []byte, offset int64) (int, error) {
	const block = 4 << 10 // Freeing less than one file system block has no effect.

	n, err := f.scratchFile.ReadAt(b, offset)
	if n >= block {
		_ = f.Free(offset, int64(n)) // Ignore the error: if the space cannot be freed now, Close frees it.
	}
	return n, err
}
