package recordstore

import (
	"context"
	"fmt"
	"os"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// held keeps the files of a dataset's cached shards open, so that they stay readable even if another process evicts
// them from the cache.
type held struct {
	dir datacache.Dir
	m   *shard.Manifest
	// files holds one open file per shard. An entry is set to nil when its shard is first used, and is guarded by the
	// lock of that shard's slot in Shards.
	files []*os.File
	load  func(context.Context) (*Table, error)

	mu sync.Mutex // guards table
	// table holds the records as rebuilt from the data files. It is nil until a damaged shard makes rebuilding
	// necessary.
	table *Table
}

// Held returns the shards of m from the cache in dir, or nil if any of them is absent. Each shard's checksum is
// verified when the shard is first read. If a shard is damaged, Held calls load to rebuild the table from the data
// files, serves the records from that table, and replaces the shard in the cache.
func Held(dir datacache.Dir, m *shard.Manifest, load func(context.Context) (*Table, error)) *Shards {
	h := &held{dir: dir, m: m, load: load}
	for _, s := range m.Shards {
		f, err := dir.OpenUnverified(s.SHA256)
		if err != nil {
			_ = h.close() // Ignore the error, because the files were only opened for reading.
			return nil
		}
		h.files = append(h.files, f)
	}

	s := newShards(m, h.open)
	s.close = h.close
	return s
}

func (h *held) open(ctx context.Context, n int) (*Table, error) {
	if f := h.files[n]; f != nil {
		h.files[n] = nil
		if f, err := h.dir.Verified(context.WithoutCancel(ctx), h.m.Shards[n].SHA256, f); err == nil {
			return shardTable(f, h.m, n, isResident(h.m))
		}
	}

	// The cached shard is damaged, so rebuild it from the data files.
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.table == nil {
		t, err := h.load(ctx)
		if err != nil {
			return nil, fmt.Errorf("shard %d of the %s set is damaged in %s, and cannot be rebuilt: %w", n, h.m.Split, h.dir, err)
		}
		h.table = t
	}

	w := h.dir.NewShard()
	defer w.Discard()
	if err := h.table.check(w, h.m, n); err != nil {
		return nil, err
	}
	_ = w.Commit(ctx) // Ignore the error. The only consequence is that the next job has to prepare the dataset again.
	return h.table, nil
}

func (h *held) close() error {
	for n, f := range h.files {
		if f != nil {
			_ = f.Close() // Ignore the error, because the file was only opened for reading.
			h.files[n] = nil
		}
	}

	t := h.table
	if t == nil {
		return nil
	}
	h.table = nil
	return t.Close()
}
