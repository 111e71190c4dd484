package recordstore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Names returns the SHA-256 names under which the shards of the given manifests are stored. It skips nil manifests.
func Names(manifests ...*shard.Manifest) (names []string) {
	for _, m := range manifests {
		if m != nil {
			for _, s := range m.Shards {
				names = append(names, s.SHA256)
			}
		}
	}
	return names
}

// eachShard calls f with the index of each shard in m, running up to threads calls concurrently.
func eachShard(ctx context.Context, m *shard.Manifest, threads int, f func(ctx context.Context, n int) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(threads)
	for n := range m.Shards {
		g.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			progress.Advance(ctx)
			return f(ctx, n)
		})
	}
	return g.Wait()
}

// isResident reports whether a split is small enough for its shards to be kept in memory.
func isResident(m *shard.Manifest) bool { return m.Records*m.RecordBytes() <= MemoryLimit }

// shardTable returns a Table that reads shard n from f, and takes ownership of f. If resident is set, it copies the
// shard into memory and closes f.
func shardTable(f datacache.File, m *shard.Manifest, n int, resident bool) (*Table, error) {
	s := m.Shards[n]
	t := &Table{First: s.First, Records: s.Records, shard: f, stored: true}
	var offset int64
	next := func(stride, count int64) (Column, error) {
		c := Column{Name: fmt.Sprintf("shard %d of the %s set", n, m.Split), Stride: stride, File: f, Offset: offset}
		offset += stride * count
		if !resident {
			return c, nil
		}
		mem, err := c.View(make([]byte, stride*count), 0, count)
		return Column{Name: c.Name, Stride: stride, Mem: mem}, err
	}
	for _, p := range m.Planes {
		c, err := shardColumn(p, s.Records, next)
		if err != nil {
			return nil, errors.Join(err, t.Close())
		}
		t.Columns = append(t.Columns, c)
	}
	if resident {
		t.shard = nil
		return t, f.Close()
	}
	return t, nil
}

// shardColumn returns one column of a stored shard. It gets the column's storage from the function next, which consumes
// the next count items of stride bytes each from the shard's file.
func shardColumn(p shard.Plane, records int64, next func(stride, count int64) (Column, error)) (Column, error) {
	if !p.Variable {
		return next(int64(p.Bytes()), records)
	}
	index, err := next(shard.IndexBytes, records)
	if err != nil {
		return index, err
	}
	var bounds [2]uint64 // the start offset of the first record, and the end offset of the last record
	for i, record := range []int64{0, records - 1} {
		entry, err := index.View(make([]byte, shard.IndexBytes), record, 1)
		if err != nil {
			return index, err
		}
		bounds[i] = binary.LittleEndian.Uint64(entry[8*i:])
	}
	if bounds[0] > bounds[1] || bounds[1] > uint64(p.Total)*uint64(p.Type.Size()) {
		return index, fmt.Errorf("%s is damaged: it does not match the data that was submitted; submit the job again", index.Name)
	}
	index.base, index.Size = bounds[0], int64(bounds[1]-bounds[0])
	values, err := next(1, index.Size)
	index.values = &values
	return index, err
}

// Shards opens the shards of a manifest on demand, and shares the open shards among Cursors. It is safe for concurrent
// use.
type Shards struct {
	m     *shard.Manifest
	open  func(ctx context.Context, n int) (*Table, error)
	from  datacache.Source // the source to prefetch shards from; nil if nothing needs to be fetched
	keep  bool             // Keep a shard open even when no Cursor is using it.
	slots []slot
	close func() error // close releases the resources that are used to open shards. It may be nil.
}

// slot is the state of one shard.
type slot struct {
	lock  chan struct{} // guards the fields below; it is a channel so that a context can cancel the wait
	table *Table        // nil while the shard is closed
	users int
}

// Shards returns a view of the table as the shards of m. If check is set, each shard's checksum is verified against m
// when the shard is first read.
func (t *Table) Shards(m *shard.Manifest, check bool) *Shards {
	return newShards(m, func(_ context.Context, n int) (*Table, error) {
		if check {
			return t, t.check(datacache.Dir("").NewShard(), m, n)
		}
		return t, nil
	})
}

// newShards returns a Shards that calls open the first time that each shard is needed, and then keeps the shard open.
func newShards(m *shard.Manifest, open func(ctx context.Context, n int) (*Table, error)) *Shards {
	s := &Shards{m: m, open: open, keep: true, slots: make([]slot, len(m.Shards))}
	for i := range s.slots {
		s.slots[i].lock = make(chan struct{}, 1)
	}
	return s
}

// Stored returns the shards of m, which are fetched from the given source on demand. If the whole split fits within
// MemoryLimit, fetched shards stay in memory.
func Stored(m *shard.Manifest, from datacache.Source) *Shards {
	resident := isResident(m)
	s := newShards(m, func(ctx context.Context, n int) (*Table, error) {
		f, err := from.Open(ctx, m.Shards[n].SHA256)
		if err != nil {
			return nil, fmt.Errorf("shard %d of the %s set: %w", n, m.Split, err)
		}
		return shardTable(f, m, n, resident)
	})
	s.from, s.keep = from, resident
	return s
}

// Cached returns the shards of m from the cache in dir, or nil if any of them is absent or damaged. It opens all shards
// immediately, so they stay readable even if another process evicts them.
func Cached(ctx context.Context, dir datacache.Dir, m *shard.Manifest) *Shards {
	if !dir.HasShards(Names(m)) {
		return nil
	}
	s := Stored(m, dir)
	if s.openAll(ctx) != nil {
		_ = s.Close() // Ignore the error, because the files were only opened for reading.
		return nil
	}
	return s
}

// openAll opens every shard now, and keeps it open. Call it before any cursor is used.
func (s *Shards) openAll(ctx context.Context) error {
	s.from, s.keep = nil, true
	return eachShard(ctx, s.m, runtime.GOMAXPROCS(0), func(ctx context.Context, n int) error {
		_, err := s.acquire(ctx, n)
		return err
	})
}

func (s *Shards) acquire(ctx context.Context, n int) (*Table, error) {
	slot := &s.slots[n]
	select {
	case slot.lock <- struct{}{}:
		defer func() { <-slot.lock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if slot.table == nil {
		t, err := s.open(ctx, n)
		if err != nil {
			return nil, err
		}
		slot.table = t
	}
	slot.users++
	return slot.table, nil
}

func (s *Shards) release(n int) {
	slot := &s.slots[n]
	slot.lock <- struct{}{}
	defer func() { <-slot.lock }()
	slot.users--
	if slot.users == 0 && !s.keep {
		_ = slot.close() // Ignore the error, because the file was only opened for reading.
	}
}

func (s *slot) close() error {
	t := s.table
	s.table = nil
	if t == nil || t.shard == nil {
		return nil
	}
	return t.Close()
}

// Close closes the files of the stored shards.
func (s *Shards) Close() error {
	var errs []error
	for i := range s.slots {
		slot := &s.slots[i]
		slot.lock <- struct{}{}
		errs = append(errs, slot.close())
		<-slot.lock
	}
	if s.close != nil {
		errs = append(errs, s.close())
	}
	return errors.Join(errs...)
}

// Cursor looks up records on behalf of a single goroutine, and keeps the shards that it has used open. It is not safe
// for concurrent use.
type Cursor struct {
	shards *Shards
	held   []*Table // indexed by shard; nil for shards that this Cursor does not have open
	count  int      // number of non-nil entries in held
}

// NewCursor returns a Cursor that has no shards open yet.
func (s *Shards) NewCursor() *Cursor { return &Cursor{shards: s, held: make([]*Table, len(s.slots))} }

// Find returns the table that contains the given record, and the record's index within that table. It opens the
// record's shard if necessary.
func (c *Cursor) Find(ctx context.Context, record int64) (*Table, int64, error) {
	m := c.shards.m
	if record < 0 || record >= m.Records {
		return nil, 0, fmt.Errorf("dataset: record %d was requested, but the dataset has %d records", record, m.Records)
	}
	n := shardOf(m, record)
	if c.held[n] == nil {
		t, err := c.shards.acquire(ctx, n)
		if err != nil {
			return nil, 0, err
		}
		c.held[n] = t
		c.count++
	}
	if !c.held[n].stored {
		return c.held[n], m.FileIndex(record), nil
	}
	return c.held[n], record - c.held[n].First, nil
}

// shardOf returns the index of the shard that contains the given record.
func shardOf(m *shard.Manifest, record int64) int {
	n := int(record * int64(len(m.Shards)) / m.Records) // Shards are nearly equal in size, so this first guess is close.
	for m.Shards[n].First > record {
		n--
	}
	for m.Shards[n].First+m.Shards[n].Records <= record {
		n++
	}
	return n
}

// Settled reports whether further calls to Expect are unnecessary, because there are no shards left to prefetch or
// release.
func (c *Cursor) Settled() bool {
	return c.shards.from == nil || c.shards.keep && c.count == len(c.held)
}

// Expect announces which shards the Cursor is about to read. The first list holds the shards that are needed
// immediately, and the second holds those that follow. The Cursor releases every shard that is not needed immediately,
// unless shards are kept in memory. It then asks the source to prefetch the shards from both lists that it does not
// have open.
func (c *Cursor) Expect(now, next []int) {
	needed := make([]bool, len(c.held))
	for _, n := range now {
		needed[n] = true
	}
	for n, t := range c.held {
		if t != nil && !needed[n] && !c.shards.keep {
			c.drop(n)
		}
	}
	var names []string
	named := make([]bool, len(c.held))
	for _, n := range slices.Concat(now, next) {
		if c.held[n] == nil && !named[n] {
			names, named[n] = append(names, c.shards.m.Shards[n].SHA256), true
		}
	}
	if len(names) > 0 {
		c.shards.from.Prefetch(names)
	}
}

// Release releases all shards that the Cursor has open.
func (c *Cursor) Release() {
	for n, t := range c.held {
		if t != nil {
			c.drop(n)
		}
	}
}

func (c *Cursor) drop(n int) {
	c.shards.release(n)
	c.held[n] = nil
	c.count--
}
