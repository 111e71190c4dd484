package recordstore

import (
	"context"
	"fmt"
	"os"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// held has the shards of a cache open, so that other processes may evict them.
type held struct {
	dir   datacache.Dir
	m     *shard.Manifest
	files []*os.File // by shard; nil once it is used. The lock of its slot guards each
	load  func(context.Context) (*Table, error)

	mu    sync.Mutex // guards table
	table *Table     // the result of load; nil until it is needed
}

// Held returns the shards of a manifest if a cache has all of them, and otherwise nil. Each is verified when it is first
// read. A damaged one is replaced, and its records come from the table that load makes of the data files.
func Held(dir datacache.Dir, m *shard.Manifest, load func(context.Context) (*Table, error)) *Shards {
	h := &held{dir: dir, m: m, load: load}
	for _, s := range m.Shards {
		f, err := dir.OpenUnverified(s.SHA256)
		if err != nil {
			_ = h.close() // opened for reading only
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

	h.mu.Lock()
	defer h.mu.Unlock()
	if h.table == nil {
		t, err := h.load(ctx)
		if err != nil {
			return nil, fmt.Errorf("shard %d of the %s set is damaged in %s, and cannot be made again: %w", n, h.m.Split, h.dir, err)
		}
		h.table = t
	}

	w := h.dir.NewShard()
	defer w.Discard()
	if err := h.table.check(w, h.m, n); err != nil {
		return nil, err
	}
	_ = w.Commit(ctx) // otherwise the next job prepares the dataset again
	return h.table, nil
}

func (h *held) close() error {
	for n, f := range h.files {
		if f != nil {
			_ = f.Close() // opened for reading only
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
