package dataset

import (
	"cmp"
	"context"
	"fmt"
	"sort"
	"sync/atomic"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/augment"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/store"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Set is an open dataset: the records of one manifest, readable at random. It is
// safe for concurrent use by several Loaders.
type Set struct {
	m       *shard.Manifest
	t       *table
	checked *checks
	seen    *Part             // what OpenLabelled read, or nil
	augment *augment.Pipeline // nil: records are as they are
}

// Manifest returns the manifest that the set was opened with.
func (s *Set) Manifest() *shard.Manifest { return s.m }

// Name returns the file of a new record that has one of its own, within the folder or
// archive that was opened, or "".
func (s *Set) Name(record int64) string {
	if record < int64(len(s.t.names)) {
		return s.t.names[record]
	}
	return ""
}

// Skipped returns what OpenLabelled found in the files that made no record.
func (s *Set) Skipped() []Skipped {
	if s.seen == nil {
		return nil
	}
	return s.seen.Skipped
}

// Warnings returns the first warnings of the records, as a WarningLog does: see Record.Warnings.
// There are none for a training set, or for a table that Open found in its cache.
func (s *Set) Warnings() []Warning { return s.t.warnings }

// Close closes the files. No Loader may be open.
func (s *Set) Close() error {
	if s.t == nil {
		return nil
	}
	return s.t.Close()
}

// checks remembers which shards were verified.
type checks struct {
	done []atomic.Bool
	left atomic.Int64
}

func newChecks(m *shard.Manifest) *checks {
	c := &checks{done: make([]atomic.Bool, len(m.Shards))}
	c.left.Store(int64(len(m.Shards)))
	return c
}

// reader reads records of a set into batches. It is used by one goroutine.
type reader struct {
	set *Set
	*batcher
	scratch []byte // one record of the largest column
	bulk    []byte // for checksums
}

func (s *Set) newReader() *reader {
	r := &reader{set: s, batcher: newBatcher(s.m)}
	var most int
	for _, p := range s.m.Planes {
		if p.Variable {
			p.Count = p.Longest
		}
		most = max(most, p.Bytes(), shard.IndexBytes)
	}
	r.scratch = make([]byte, most)
	return r
}

// read puts record number id into row of b.
func (r *reader) read(b *nn.Batch, row int, id int64) error {
	if id < 0 || id >= r.set.m.Records {
		return fmt.Errorf("dataset: record %d of %d asked for", id, r.set.m.Records)
	}
	if err := r.verify(id); err != nil {
		return err
	}
	for i := range r.decodes {
		raw, err := r.set.t.Columns[i].Record(r.scratch, id)
		if err != nil {
			return err
		}
		r.decodes[i](b, row, raw)
	}
	return nil
}

// verifyAll compares the checksums of all shards.
func (s *Set) verifyAll(ctx context.Context) error {
	r := s.newReader()
	for _, shard := range s.m.Shards {
		progress.Advance(ctx)
		if err := cmp.Or(ctx.Err(), r.verify(shard.First)); err != nil {
			return err
		}
	}
	return nil
}

// verify compares the checksum of the shard of record id, unless that was done.
func (r *reader) verify(id int64) error {
	c := r.set.checked
	if c.left.Load() == 0 {
		return nil
	}
	shards := r.set.m.Shards
	n := sort.Search(len(shards), func(i int) bool { return shards[i].First+shards[i].Records > id })
	if c.done[n].Load() {
		return nil
	}
	var sum string
	var err error
	if sum, r.bulk, err = r.set.t.Checksum(shards[n], r.bulk); err != nil {
		return err
	}
	if sum != shards[n].SHA256 {
		todo := "restore the file or submit the job again"
		if r.set.t.Forget() {
			todo = "the copy kept of the data is removed; restore the data if they changed, then resume the job, or submit it again"
		}
		return &Error{File: r.set.t.Columns[0].Name, Msg: fmt.Sprintf(
			"shard %d (records %d to %d) differs from what was submitted: sha256 %.12s…, the manifest says %.12s…; %s",
			n, shards[n].First, shards[n].First+shards[n].Records-1, sum, shards[n].SHA256, todo)}
	}
	if c.done[n].CompareAndSwap(false, true) {
		c.left.Add(-1)
	}
	return nil
}

// Tidy bounds what a cache directory keeps. The tables of the sets in use stay, and
// count as used now. Of the others those go that were not used for longest, until
// they take limit bytes at most. No other set of the directory may be open.
func Tidy(cacheDir string, limit int64, now time.Time, inUse ...*Set) error {
	tables := make([]*store.Table, len(inUse))
	for i, s := range inUse {
		tables[i] = s.t.Table
	}
	return store.Evict(cacheDir, limit, now, tables)
}

// Augmentations lists the ways in which a job can vary its training records, in the order of the
// documentation.
func Augmentations() []nn.Entry { return augment.Catalogue() }

// CheckAugment reports what does not fit records of the form in, as nn.Errors, and whether
// records become mixtures of two.
func CheckAugment(nodes []nn.Node, in nn.Input) (mixed bool, err error) {
	return augment.Check(nodes, in)
}

// Augment makes all Loaders that are opened from now on vary the records as nodes
// say, one augmentation after the other. It is meant for the training set only.
// seed is the job's; the same (seed, epoch, step, lane) always gives the same
// records, whatever other lanes are loaded.
func (s *Set) Augment(nodes []nn.Node, seed uint64) error {
	a, err := augment.New(nodes, seed, InputOf(s.m), s.m.Fit.Columns)
	if a != nil {
		s.augment = a
	}
	return err
}
