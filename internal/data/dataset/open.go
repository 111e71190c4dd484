package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Open opens the records of a manifest for random access. m must be a result of Build for the same spec, but root and
// the files may be copies. The caller must close the Set.
//
// If Decoding.Cache or cacheDir contains the manifest's shards, Open reads no data file unless a shard turns out to be
// damaged. Otherwise it reads the files, and stores the shards for later runs in the first of those two directories
// that is set.
//
// If tabular data no longer matches the manifest, Open returns an error. For other data, the error may appear only when
// the records are read.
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

// openFiles opens a set by reading the data files. Open calls it if no cache has the shards.
func (s *Spec) openFiles(ctx context.Context, root string, m *shard.Manifest) (*Set, error) {
	t, err := s.loadSplit(ctx, root, m)
	if err != nil {
		return nil, err
	}

	// Shards are normally verified when they are first read. Verify all of them now in these cases:
	//
	//   - The format has versioned parsing rules. A mismatch may then mean that the caller needs another version.
	//   - The records are preshuffled or have a large shuffle window. The first training step would otherwise have
	//     to wait while the whole table is read.
	checkNow := s.Rules() != 0 || m.Preshuffled || m.Window > shard.WindowFor(m.RecordBytes())
	dir := s.Decoding.dir()
	if !checkNow && dir == "" {
		return tableSet(m, t, true), nil
	}

	stored, err := t.Save(ctx, m, recordstore.Target{Cache: dir, Spill: s.Decoding.spill()})
	// There is not enough disk space to write the preshuffled shards, so gather their records from the table as they
	// are read.
	if errors.Is(err, recordstore.ErrWrite) && s.Rules() == 0 {
		return tableSet(m, t, true), nil
	}
	if err != nil && checkNow {
		return nil, errors.Join(core.Public(err), t.Close())
	}
	if stored {
		s.noteRead(dir, m)
		if set := s.openCached(ctx, dir, root, m); set != nil {
			_ = t.Close() // Ignore the error: the set reads from the cache, so the table is no longer needed.
			return set, nil
		}
	}
	return tableSet(m, t, err != nil), nil
}

// openCached returns a Set that reads the shards of the manifest m from the cache directory, or nil if the cache lacks
// any of them. If a shard turns out to be damaged later, the Set reads the data files instead.
func (s Spec) openCached(opening context.Context, dir datacache.Dir, root string, m *shard.Manifest) *Set {
	shards := recordstore.Held(dir, m, func(reading context.Context) (*recordstore.Table, error) {
		// Keep the values of Open's context, so that progress is reported to its caller, but take the cancellation from
		// the reader's context.
		ctx, cancel := context.WithCancel(context.WithoutCancel(opening))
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

// loadSplit reads the data files of the split that m describes, and encodes them with the fit in m.
func (s *Spec) loadSplit(ctx context.Context, root string, m *shard.Manifest) (*core.Table, error) {
	which, err := s.splitOf(m)
	if err != nil {
		return nil, err
	}
	e := s.env(root)
	if m.Records*m.RecordBytes() > recordstore.MemoryLimit {
		e.Limit = 0 // The table will not fit in memory, so write all columns to temporary files from the start.
	}
	t, err := s.Options.Reader().Load(ctx, e, which, m)
	if err != nil {
		return nil, err
	}
	if t.Records != m.Records {
		err := &Error{Path: which.Path, File: core.MainFile(which.Files), Msg: fmt.Sprintf(
			"the file has %d records, but it had %d when the job was submitted; restore it or submit the job again", t.Records, m.Records)}
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}
