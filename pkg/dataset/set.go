package dataset

import (
	"context"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/augment"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Set is an open dataset: the records of one manifest, readable at random. It is
// safe for concurrent use by several Loaders.
type Set struct {
	m       *shard.Manifest
	shards  *recordstore.Shards
	t       *core.Table       // has all records; nil if they come from stored shards
	seen    *Part             // what OpenLabelled read, or nil
	augment *augment.Pipeline // nil: records are as they are
	end     int               // the step at which Loaders stop, counted over all epochs; 0: none
}

// OpenShards opens the records of a manifest from its stored shards, without the data files. A shard
// is named by its checksum, and is opened when one of its records is first read. Loaders tell the source
// ahead of need which shards their lanes will read. The Set must be closed.
func OpenShards(m *shard.Manifest, from datacache.Source) (*Set, error) {
	if err := m.Validate(); err != nil {
		return nil, fmt.Errorf("dataset: %w", err)
	}
	if err := checkPlanes(m); err != nil {
		return nil, err
	}
	return &Set{m: m, shards: recordstore.Stored(m, from)}, nil
}

// tableSet returns the set of a table. With check, its shards are compared with m when they are first read.
func tableSet(m *shard.Manifest, t *core.Table, check bool) *Set {
	return &Set{m: m, t: t, shards: t.Shards(m, check)}
}

// EndAt makes the Loaders that are opened from now on return io.EOF after a number of steps, counted
// from the start of the first epoch. They then fetch no shard that only later steps would read.
func (s *Set) EndAt(steps int) { s.end = steps }

// Manifest returns the manifest that the set was opened with.
func (s *Set) Manifest() *shard.Manifest { return s.m }

// Name returns the file of a new record that has one of its own, within the folder or
// archive that was opened, or "".
func (s *Set) Name(record int64) string {
	if s.t != nil && record < int64(len(s.t.Names)) {
		return s.t.Names[record]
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
// There are none for a training set, or for records from stored shards.
func (s *Set) Warnings() []Warning {
	if s.t == nil {
		return nil
	}
	return s.t.Warnings
}

// Close closes the files. No Loader may be open.
func (s *Set) Close() error {
	if s.t == nil {
		return s.shards.Close()
	}
	return s.t.Close()
}

// reader reads records of a set into batches. It is used by one goroutine.
type reader struct {
	set *Set
	*batcher
	scratch []byte // one record of the largest column
	cursor  *recordstore.Cursor
	ctx     context.Context // ends the wait for a shard
}

func (s *Set) newReader() *reader {
	r := &reader{set: s, batcher: newBatcher(s.m), cursor: s.shards.NewCursor(), ctx: context.Background()}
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
	t, at, err := r.cursor.Find(r.ctx, id)
	if err != nil {
		return err
	}
	for i := range r.decodes {
		raw, err := t.Columns[i].Record(r.scratch, at)
		if err != nil {
			return err
		}
		r.decodes[i](b, row, raw)
	}
	return nil
}

// Tidy bounds what a cache directory keeps. The shards of the sets in use stay, and
// count as used now. Of the other files those go that were not used for longest, until
// they take limit bytes at most.
func Tidy(cacheDir string, limit int64, now time.Time, inUse ...*Set) error {
	var keep []string
	for _, s := range inUse {
		keep = append(keep, recordstore.Names(s.m)...)
	}
	return datacache.Dir(cacheDir).Trim(limit, now, keep)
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
	in := InputOf(s.m)
	a, err := augment.New(nodes, seed, in, core.ChannelsOf(s.m, shard.Plane{Name: in.AllFeatures()[0].Name}))
	if a != nil {
		s.augment = a
	}
	return err
}
