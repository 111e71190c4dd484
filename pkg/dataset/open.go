package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Open makes the records of a manifest that Build returned readable at random.
// It is given the same spec; root and the files may be copies. If Decoding.Cache or cacheDir has
// the manifest's shards, no data file is read until a shard is found damaged. Otherwise they are stored in the first of the two
// that is not "", for later runs. A table that differs from the manifest is an error at once, other data when
// they are read. The Set must be closed.
func Open(ctx context.Context, spec Spec, root string, m *shard.Manifest, cacheDir string) (*Set, error) {
	if err := checkManifest(spec, m); err != nil {
		return nil, err
	}
	for _, dir := range []string{spec.Decoding.Cache, cacheDir} {
		if !spec.wasRead(datacache.Dir(dir), m) {
			continue
		}
		if set := spec.openCached(ctx, datacache.Dir(dir), root, m); set != nil {
			return set, nil
		}
	}
	spec.Decoding.Cache = cmp.Or(spec.Decoding.Cache, cacheDir)
	set, err := withSpill(&spec, func() (*Set, error) { return spec.openFiles(ctx, root, m) })
	return set, core.Public(err)
}

// openFiles is Open for shards that no cache has.
func (s *Spec) openFiles(ctx context.Context, root string, m *shard.Manifest) (*Set, error) {
	t, err := s.loadSplit(ctx, root, m)
	if err != nil {
		return nil, err
	}

	// Other rules may be needed, or the first step would wait for reads of the whole table.
	checkNow := s.Rules() != 0 || m.Preshuffled || m.Window > shard.WindowFor(m.RecordBytes())
	dir := s.Decoding.dir()
	if !checkNow && dir == "" {
		return tableSet(m, t, true), nil
	}

	stored, err := t.Save(ctx, m, recordstore.Target{Cache: dir, Spill: s.Decoding.spill()})
	if errors.Is(err, recordstore.ErrWrite) && s.Rules() == 0 { // no room to preshuffle: gather the records as they are read
		return tableSet(m, t, true), nil
	}
	if err != nil && checkNow {
		return nil, errors.Join(core.Public(err), t.Close())
	}
	if stored {
		s.noteRead(dir, m)
		if set := s.openCached(ctx, dir, root, m); set != nil {
			_ = t.Close() // it is not needed any more
			return set, nil
		}
	}
	return tableSet(m, t, err != nil), nil
}

// openCached returns the set of a manifest if a cache has all its shards, and otherwise nil.
func (s Spec) openCached(opening context.Context, dir datacache.Dir, root string, m *shard.Manifest) *Set {
	shards := recordstore.Held(dir, m, func(reading context.Context) (*recordstore.Table, error) {
		ctx, cancel := context.WithCancel(context.WithoutCancel(opening)) // it reports progress to the caller of Open
		defer cancel()
		defer context.AfterFunc(reading, cancel)()

		t, err := withSpill(&s, func() (*core.Table, error) { return s.loadSplit(ctx, root, m) })
		if err != nil {
			return nil, core.Public(err)
		}
		return t.Table, nil
	})
	if shards == nil {
		return nil
	}
	return &Set{m: m, shards: shards}
}

// loadSplit reads the split that a manifest is of from the data files.
func (s *Spec) loadSplit(ctx context.Context, root string, m *shard.Manifest) (*core.Table, error) {
	which, err := s.splitOf(m)
	if err != nil {
		return nil, err
	}
	e := s.env(root)
	if m.Records*m.RecordBytes() > recordstore.MemoryLimit {
		e.Limit = 0 // all columns go to files at once
	}
	t, err := s.Options.Reader().Load(ctx, e, which, m)
	if err != nil {
		return nil, err
	}
	if t.Records != m.Records {
		err := &Error{Path: which.Path, File: core.MainFile(which.Files), Msg: fmt.Sprintf(
			"has %d records, but had %d when the job was submitted; restore it or submit the job again", t.Records, m.Records)}
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}
