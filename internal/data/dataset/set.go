package dataset

import (
	"context"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/augment"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Set is an open split of a dataset. It gives random access to the records of one manifest, and is safe for concurrent
// use by several Loaders.
type Set struct {
	m       *shard.Manifest
	shards  *recordstore.Shards
	t       *core.Table       // holds all records; nil if they are read from stored shards
	seen    *Part             // the summary of the records, if OpenLabelled opened the set
	augment *augment.Pipeline // nil if the records are not augmented
	end     int               // the step at which Loaders stop, counted across epochs; 0 means no limit
}

// OpenShards opens the records of a manifest from stored shards, without the data files. Shards are identified by their
// checksums, and each is opened when one of its records is first read. Loaders ask the source to prefetch the shards
// that they will need soon. The caller must close the Set.
func OpenShards(m *shard.Manifest, from datacache.Source) (*Set, error) {
	if err := m.Validate(); err != nil {
		return nil, fmt.Errorf("dataset: %w", err)
	}
	if err := checkPlanes(m); err != nil {
		return nil, err
	}
	return &Set{m: m, shards: recordstore.Stored(m, from)}, nil
}

// tableSet returns a set that reads its records from t. If check is true, each shard is verified against the checksum
// in m when it is first read.
func tableSet(m *shard.Manifest, t *core.Table, check bool) *Set {
	return &Set{m: m, t: t, shards: t.Shards(m, check)}
}

// EndAt limits the Loaders that are opened after this call. They return io.EOF after the given number of steps, counted
// from the start of the first epoch, and do not fetch shards that only later steps would need.
func (s *Set) EndAt(steps int) { s.end = steps }

// Manifest returns the manifest that the set was opened with.
func (s *Set) Manifest() *shard.Manifest { return s.m }

// Name returns the file name of a record that was opened for prediction and is a file of its own, such as an image. The
// name is relative to the opened folder or archive. For other records it returns "".
func (s *Set) Name(record int64) string {
	if s.t != nil && record < int64(len(s.t.Names)) {
		return s.t.Names[record]
	}
	return ""
}

// Skipped returns the counts of the rows or files that OpenLabelled skipped. It returns nil for sets that were opened
// in another way.
func (s *Set) Skipped() []Skipped {
	if s.seen == nil {
		return nil
	}
	return s.seen.Skipped
}

// Warnings returns the warnings of the set's records (see Record.Warnings), limited to the first few as in a
// WarningLog. A training set has no warnings, and neither does a set that reads stored shards.
func (s *Set) Warnings() []Warning {
	if s.t == nil {
		return nil
	}
	return s.t.Warnings
}

// Close closes the set's files. All of its Loaders must have been closed first.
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
	scratch []byte // large enough for one record of the largest column
	cursor  *recordstore.Cursor
	ctx     context.Context // cancels waiting for a shard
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

// read decodes the record with the given id into the given row of the batch b.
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

// Augmentations lists the data augmentations that a job can use, in the order of the documentation.
func Augmentations() []nn.Entry { return augment.Catalogue() }

// CheckAugment validates a list of augmentations against a dataset's inputs and targets, and returns any problems as
// nn.Errors. mixed is true if the list includes mixup, which blends pairs of records.
func CheckAugment(nodes []nn.Node, in nn.Input) (mixed bool, err error) {
	return augment.Check(nodes, in)
}

// Augment makes all Loaders that are opened after this call apply the augmentations in nodes, in order. It is meant
// only for the training set.
//
// seed is the job's seed. The same (seed, epoch, step, lane) always produces the same augmented records, regardless of
// which other lanes are loaded.
func (s *Set) Augment(nodes []nn.Node, seed uint64) error {
	in := InputOf(s.m)
	a, err := augment.New(nodes, seed, in, core.ChannelsOf(s.m, shard.Plane{Name: in.AllFeatures()[0].Name}))
	if a != nil {
		s.augment = a
	}
	return err
}
