package dataset

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"runtime"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Decoding holds this process's settings for preparing data. They never affect the resulting records.
type Decoding struct {
	// Cache is a directory in which prepared datasets are kept for later jobs and for other processes. If it is empty,
	// nothing is cached. Entries are keyed by the names and contents of the data files and by the dataset's settings.
	// If the cache is damaged, full or read-only, the files are simply read again.
	Cache string
	// Threads is the largest number of threads that decode images or tokenize; 0 means GOMAXPROCS.
	Threads int
	// Tokenizers, if not nil, lets the stages of a job share one tokenizer instead of building it again.
	Tokenizers *tokenizer.Cache `json:"-"`
}

func (d Decoding) dir() datacache.Dir { return datacache.Dir(d.Cache) }

func (d Decoding) threads() int { return cmp.Or(max(d.Threads, 0), runtime.GOMAXPROCS(0)) }

// spill returns the directory for the temporary files of large tables. It prefers the cache, because the system's
// temporary directory is often backed by memory. If the cache is not writable it returns "", which selects the system's
// directory.
func (d Decoding) spill() string {
	probe, err := d.dir().Create()
	if err != nil {
		return ""
	}
	probe.Discard()
	return d.Cache
}

// withSpill calls the function read, which may spill a large table to temporary files in the cache directory. If
// writing them fails, withSpill disables the cache in spec and calls the function again.
func withSpill[T any](spec *Spec, read func() (T, error)) (T, error) {
	result, err := read()
	if !errors.Is(err, recordstore.ErrWrite) || spec.Decoding.Cache == "" {
		return result, err
	}
	spec.Decoding.Cache = ""
	return read()
}

// settings returns the part of the spec that goes into cache keys. It clears the fields that do not affect the records,
// and the pretrained tokenizers, which callers add to a key separately.
func (s Spec) settings() Spec {
	s.Name, s.TokenizerFile, s.Scope, s.Decoding, s.Splitter = "", "", nil, Decoding{}, s.splitter()
	// Leave Preshuffle out of the key, because resolving a job can change its value without changing the records.
	// adaptedKey instead includes whether the records were actually preshuffled.
	s.Preshuffle = PreshuffleNever
	// Leave the tokenizers out of the key. Resolving a job adds their checksums to the options, which would otherwise
	// cause a cache miss.
	if without := s.hooks().WithoutTokenizers; without != nil {
		s.Options = without()
	}
	return s
}

// cachedContent identifies the data files for cache lookups. It returns nil if there is no cache, or if a file cannot
// be read. In the second case the error is reported later, when the file is parsed.
func (s *Spec) cachedContent(ctx context.Context, root string) *content {
	if s.Decoding.Cache == "" || s.Options == nil || s.Local() != nil {
		return nil
	}
	c, _ := s.content(ctx, root)
	return c
}

// remember calls compute, and memoizes its result in the cache directory. The cache key consists of the string kind,
// the contents of the data files and the spec's settings. T must survive a round trip through JSON.
func remember[T any](ctx context.Context, spec Spec, root, kind string, compute func() (*T, error)) (*T, error) {
	c := spec.cachedContent(ctx, root)
	if c == nil {
		return compute()
	}
	dir, key := spec.Decoding.dir(), datacache.Key(kind, c.key, spec.settings())
	if result := new(T); dir.Get(key, result) {
		return result, nil
	}
	if err := c.Verify(ctx); err != nil {
		return nil, err
	}

	result, err := compute()
	if err == nil && result != nil && c.Unchanged(ctx) && dir.MakeRoom(0, nil) == nil {
		_ = dir.Put(key, result) // Ignore the error: a failed write only causes a cache miss later.
	}
	return result, err
}

// prepared is the cache entry that holds the result of Inspect.
type prepared struct {
	Manifests Manifests      `json:"manifests"`
	Summary   *Summary       `json:"summary"`
	Sample    []Piece        `json:"sample,omitempty"` // Summary.Train.Sample, which the summary's JSON omits
	Prefix    finding.Prefix `json:"prefix,omitzero"`  // the prefix of Summary.Train, likewise
	// Targets holds the weighted totals of the training targets, likewise. The resolver derives the loss's weights from them.
	Targets map[string]stats.Totals `json:"targets,omitempty"`
}

// withColumns returns a copy of r in which every manifest has the given fitted columns. The columns are removed before
// r is cached, and restored after it is loaded. They can take megabytes, are the same for all splits, and are already
// cached with the fitted preprocessing.
func (r prepared) withColumns(columns []shard.Column) prepared {
	for _, m := range []**shard.Manifest{&r.Manifests.Train, &r.Manifests.Test, &r.Manifests.Validation} {
		if *m != nil {
			changed := **m
			changed.Fit.Columns, *m = columns, &changed
		}
	}
	return r
}

// reuseOrRun returns the prepared dataset from the cache if it is there. Otherwise it calls run and stores the result.
//
// The cache has two entries for a dataset, because the adapt functions may change the fit. The first entry is the fit,
// keyed by the data and the settings. The second is the prepared dataset, whose key also includes the adapted fit.
func (p *preparation) reuseOrRun(ctx context.Context) (Manifests, *Summary, error) {
	c, dir := p.spec.cachedContent(ctx, p.root), p.spec.Decoding.dir()
	var key string
	if c != nil {
		key = datacache.Key("fit", c.key, p.spec.settings(), p.tokenizers)
		switch found, err := p.find(ctx, key); {
		case err != nil:
			return Manifests{}, nil, err
		case found != nil:
			return found.Manifests, found.Summary, nil
		}
		if err := c.Verify(ctx); err != nil {
			return Manifests{}, nil, err
		}
		if open := p.spec.hooks().OpenDecoded; open != nil {
			// The ID of a cached image includes its split's path, so the paths are part of the key.
			paths := []string{p.spec.Train.Path, p.spec.Test.Path, p.spec.Validation.Path}
			p.images = open(ctx, dir, c.key, paths)
		}
		defer p.images.Close()
	}
	result, err := withSpill(&p.spec, func() (r prepared, err error) {
		if r.Manifests, r.Summary, err = p.run(ctx); err == nil {
			r.Sample, r.Prefix = r.Summary.Train.Sample(), *finding.PrefixOf(r.Summary.Train)
			r.Targets = core.NotesOf(r.Summary.Train).Targets
		}
		return r, err
	})
	// Store the result only if the data files did not change while they were being read.
	if err == nil && c != nil && p.fitted != nil && c.Unchanged(ctx) && dir.Put(key, p.fitted) == nil {
		// Ignore the error: a failed write only causes a cache miss later.
		_ = dir.Put(p.adaptedKey(key, result.Manifests.Train.Preshuffled), result.withColumns(nil))
		p.images.Publish()
	}
	return result.Manifests, result.Summary, err
}

func (p *preparation) adaptedKey(key string, preshuffled bool) string {
	// Ignore the error: a fit that cannot be encoded as JSON does not make a valid manifest anyway.
	text, _ := json.Marshal(p.adapted)
	return datacache.Key("prepared", key, sha256.Sum256(text), preshuffled)
}

// find returns the prepared dataset if the cache has its entry and all of its shards still exist, and nil otherwise. It
// does not verify the shards, because that happens when they are read.
func (p *preparation) find(ctx context.Context, key string) (*prepared, error) {
	dir := p.spec.Decoding.dir()
	var fitted shard.Manifest
	if !dir.Get(key, &fitted) {
		return nil, nil
	}
	p.attachTokenizers(&fitted)
	if err := p.adaptFit(&fitted); err != nil {
		return nil, err
	}
	// Whether the records are preshuffled is part of the cache key. But it can depend on the number of records, which
	// is only known from the cache entry. So try the key with and without preshuffling, and accept the entry that
	// agrees with the spec.
	var found prepared
	has := func(preshuffled bool) bool {
		found = prepared{}
		complete := dir.Get(p.adaptedKey(key, preshuffled), &found) && found.Summary != nil && found.Summary.Train != nil
		return complete && p.spec.Preshuffle.appliesTo(found.Manifests.Train) == preshuffled
	}
	if !has(true) && !has(false) {
		return nil, nil
	}
	found = found.withColumns(p.adapted.Fit.Columns)
	all := []*shard.Manifest{found.Manifests.Train, found.Manifests.Test, found.Manifests.Validation}
	shards := recordstore.Names(append(all, found.Manifests.Train.All())...)
	dir.MarkUsed(shards)
	if !hasShards(ctx, dir, shards) {
		return nil, nil
	}
	p.attachTokenizers(all...)
	core.NotesOf(found.Summary.Train).Sample = found.Sample
	core.NotesOf(found.Summary.Train).Targets = found.Targets
	*finding.PrefixOf(found.Summary.Train) = found.Prefix
	return &found, nil
}

// attachTokenizers restores the loaded tokenizers, which JSON leaves out.
func (p *preparation) attachTokenizers(manifests ...*shard.Manifest) {
	for _, m := range manifests {
		for i := 0; m != nil && i < min(len(m.Fit.Tokenizers), len(p.tokenizers)); i++ {
			m.Fit.Tokenizers[i].Loaded = p.tokenizers[i].Loaded
		}
	}
}

// adaptFit lets the adapt functions that were passed to Inspect modify the fitted manifest m. If they have already been
// applied to an identical manifest, it reuses that result.
func (p *preparation) adaptFit(m *shard.Manifest) (err error) {
	before, _ := json.Marshal(m) // before is nil if the manifest cannot be encoded as JSON.
	if before != nil && bytes.Equal(before, p.fitted) {
		*m = *p.adapted
		return nil
	}
	for _, f := range p.adapt {
		err = errors.Join(err, f(m))
	}
	adapted := *m
	p.fitted, p.adapted = before, &adapted
	return err
}

// store computes the checksums of a split's shards, and writes the shards to the cache if there is enough disk space.
// Afterwards the table can only be closed.
func (p *preparation) store(ctx context.Context, from core.Split, t *core.Table, m *shard.Manifest) error {
	// Disk space is tight if less than three times the size of the data is free: once for the temporary files used in
	// shuffling, once for the shards, and once for other users of the disk. In that case the table's temporary files
	// are freed as they are read, which is slower.
	const copies = 3

	if t.Kept != nil {
		p.stored = slices.Concat(p.stored, recordstore.Names(&shard.Manifest{Shards: t.Kept.Shards}))
		return sealKept(from.Seen, t, m)
	}
	dir := p.spec.Decoding.dir()
	tight := dir.FreeBytes() < copies*m.Records*m.RecordBytes()
	stored, err := seal(ctx, from, t, m, recordstore.Target{Cache: dir, Keep: p.stored, Spill: p.spec.Decoding.spill(), Consume: tight})
	if stored {
		p.stored = slices.Concat(p.stored, recordstore.Names(m))
		// Mark the shards of the earlier splits as recently used too. They may have been written hours ago, so writing
		// the next cache entry could otherwise evict them.
		dir.MarkUsed(p.stored)
		p.images.Stored(m)
		p.spec.noteRead(dir, m)
	}
	return err
}
