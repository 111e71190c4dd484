package dataset

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/arrays"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/idx"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/imagecache"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/images"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Manifests holds the manifest of each split of a dataset. Test and Validation are nil if the spec has no such split.
type Manifests struct{ Train, Test, Validation *shard.Manifest }

// maxImageWindow is the largest number of records that are shuffled together in formats images and arrays, unless the
// records are preshuffled. These formats get a larger shuffle window than usual because their records are often sorted
// by class. A window of only a few shards would yield the same classes for many steps.
const maxImageWindow = 1 << 20

// Build is like [BuildAll], but does not return the manifest of the validation set.
func Build(ctx context.Context, spec Spec, root string) (train, test *shard.Manifest, err error) {
	all, err := BuildAll(ctx, spec, root)
	return all.Train, all.Test, err
}

// BuildAll reads all files of a dataset below root, checks every record, fits the preprocessing on the training split,
// and returns the manifests. A problem in the data is returned as an *Error, which includes the file, the record or
// line, and how to fix it.
func BuildAll(ctx context.Context, spec Spec, root string) (Manifests, error) {
	all, _, err := Inspect(ctx, spec, root)
	return all, err
}

// Inspect is like [BuildAll], but also returns a Summary of the data. The Summary is nil if there is an error.
//
// Before the records are encoded, Inspect calls each adapt function with the fitted manifest of the training split. The
// functions may modify the manifest, as Spec.Continue does.
//
// If Decoding.Cache is set, Inspect stores the shards there. It parses nothing if the cache already has the result for
// the same data and settings.
func Inspect(ctx context.Context, spec Spec, root string, adapt ...func(fitted *shard.Manifest) error) (Manifests, *Summary, error) {
	if spec.Options == nil {
		return Manifests{}, nil, &Error{Path: "data.format", Msg: "the job does not specify the format of its data"}
	}
	if err := spec.Local(); err != nil {
		return Manifests{}, nil, core.Public(err)
	}
	if len(spec.Tokenizers()) > 0 {
		progress.Report(ctx, "reading the tokenizer of the model", 0, 0)
	}
	tokenizers, err := spec.LoadTokenizers(root, nil)
	if err != nil {
		return Manifests{}, nil, core.Public(err)
	}
	ctx, end := parsecache.With(images.WithListings(ctx))
	defer end()
	p := &preparation{spec: spec, root: root, tokenizers: tokenizers, adapt: adapt}
	all, seen, err := p.reuseOrRun(ctx)
	return all, seen, core.Public(err)
}

// preparation holds the state of one call of Inspect.
type preparation struct {
	spec       Spec
	root       string
	tokenizers []shard.Tokenizer
	adapt      []func(*shard.Manifest) error

	// fitted is the training manifest, as JSON, before the adapt functions passed to Inspect modified it. adapted is
	// the modified manifest. Both are nil until those functions have run.
	fitted  json.RawMessage
	adapted *shard.Manifest
	stored  []string           // the names of the shards that have been written to the cache so far
	images  *imagecache.Images // the cache of decoded images; nil without a cache, and for formats other than images
}

func (p *preparation) env(order Preshuffle) *core.Env {
	e := p.spec.env(p.root)
	e.Decoded = p.images
	if p.spec.Decoding.Cache != "" {
		e.Preshuffles = order.appliesTo
	}
	return e
}

// run reads and encodes all splits of the dataset, and returns their manifests and the summary.
func (p *preparation) run(ctx context.Context) (all Manifests, seen *Summary, err error) {
	spec := p.spec
	train, test, tested := spec.splits()
	validation, validated := spec.validation()
	if core.HeldOut(spec.Validation) {
		validation.Holdout = train.Holdout
	}
	// Fit the preprocessing on the training split, and encode that split.
	seen = &Summary{Format: spec.Format, Train: &Part{File: core.MainFile(train.Files)}}
	core.NotesOf(seen.Train).Trained = true
	train.Seen = seen.Train
	all.Train = &shard.Manifest{Version: shard.Version, Format: spec.Format, Split: shard.Train, Fit: shard.Fit{Splitter: spec.splitter()}}
	all.Train.Fit.Tokenizers = slices.Clone(p.tokenizers)
	announce(ctx, train)
	t, err := spec.Options.Reader().Fit(ctx, p.env(spec.Preshuffle), train, all.Train)
	if err != nil {
		return all, nil, err
	}
	if t, err = p.adaptTable(t, all.Train); err != nil {
		return all, nil, err
	}
	fitted := *all.Train
	if err := p.complete(ctx, train, t, all.Train, spec.Preshuffle); err != nil {
		return all, nil, err
	}
	if h := train.Holdout; h != nil { // Some formats assign their records only when they load them.
		all.Train.Fit.Unseen, fitted.Fit.Unseen = h.Left, h.Left
	}
	// The other splits are encoded with the preprocessing that was fitted on the training split. Held-out splits keep
	// the order of their files. The split for the final retraining on all records (see Spec.Refit) is preshuffled if
	// the training split is.
	of := func(from core.Split, name shard.Split) (*shard.Manifest, *Part, error) {
		m := fitted
		m.Split, m.Fit = name, withoutHistories(m.Fit)
		from.Seen = &Part{File: core.MainFile(from.Files)}
		if from.Holdout != nil {
			core.NotesOf(from.Seen).Expected = from.Holdout.Size(name)
		}
		order := PreshuffleNever
		if name == shard.All && all.Train.Preshuffled {
			order = PreshuffleAlways
		}
		return &m, from.Seen, p.complete(ctx, from, nil, &m, order)
	}
	if tested {
		if all.Test, seen.Test, err = of(test, shard.Test); err != nil {
			return all, nil, err
		}
	}
	if validated {
		if all.Validation, seen.Validation, err = of(validation, shard.Validation); err != nil {
			return all, nil, err
		}
	}
	if spec.Refit {
		m, _, err := of(train.All(), shard.All)
		if err != nil {
			return all, nil, err
		}
		all.Train.Refit = &shard.Part{Records: m.Records, Shards: m.Shards, Planes: m.Planes}
	}
	conclude(seen, spec, all.Train)
	return all, seen, nil
}

// announce reports that a split is about to be read, so that a crash can be attributed to it.
func announce(ctx context.Context, s core.Split) {
	progress.Report(ctx, "reading "+core.MainFile(s.Files), 0, 0)
}

// adaptTable applies the caller's adapt functions to the fitted manifest. It returns the already encoded table t if
// that still matches the manifest. It returns nil if the records must be encoded again.
func (p *preparation) adaptTable(t *core.Table, fitted *shard.Manifest) (*core.Table, error) {
	classes := fitted.Fit.Classes
	err := p.adaptFit(fitted)
	if t != nil && (err != nil || !slices.Equal(classes, fitted.Fit.Classes)) {
		// The table was encoded with the old class indexes, or adapting has failed. Either way it cannot be used.
		return nil, errors.Join(err, t.Close())
	}
	return t, err
}

// complete divides a split into shards, and fills in the rest of the split's manifest m. The table t holds the split's
// encoded records. If t is nil, complete loads the records first. It closes the table before it returns.
func (p *preparation) complete(ctx context.Context, from core.Split, t *core.Table, m *shard.Manifest, order Preshuffle) (err error) {
	if t == nil {
		announce(ctx, from)
		if t, err = p.spec.Options.Reader().Load(ctx, p.env(order), from, m); err != nil {
			return err
		}
	}
	if p.spec.Refit && (m.Split == shard.Test || m.Split == shard.Validation) {
		m.Series = t.Series
	}
	if err = cutShards(from, t, m, order); err == nil {
		from.Seen.Sorted = m.Split == shard.Train && isSorted(ctx, t, m)
		watch(from.Seen, t, m)
		err = p.store(ctx, from, t, m)
	}
	from.Seen.Records, core.NotesOf(from.Seen).Naive = m.Records, m.Naive
	return errors.Join(err, t.Close())
}

// cutShards divides the records of t into shards, and records the layout in m. The checksums are added later, by seal.
func cutShards(s core.Split, t *core.Table, m *shard.Manifest, order Preshuffle) error {
	if t.Records == 0 && s.Part.Validation.Fraction > 0 {
		return &Error{Path: "data.validation.fraction", File: core.MainFile(s.Files), Msg: fmt.Sprintf(
			"a fraction of %v leaves no records for the %s set; choose another fraction, or add more records", s.Part.Validation.Fraction, m.Split)}
	}
	if t.Records == 0 && s.Part.Fraction > 0 {
		return &Error{Path: "data.test.fraction", File: core.MainFile(s.Files), Msg: fmt.Sprintf(
			"a fraction of %v leaves no records for the %s set; choose another fraction, or add more records", s.Part.Fraction, m.Split)}
	}
	if t.Records == 0 {
		return &Error{Path: s.Path, File: core.MainFile(s.Files), Msg: "no records are left for this split; check the settings skip, take and fraction"}
	}
	m.Records, m.Naive, m.Planes = t.Records, t.Naive, slices.Clone(m.Planes)
	for i := range m.Planes {
		if p, stored := &m.Planes[i], t.Columns[i]; p.Variable {
			p.Total, p.Longest = stored.Size/int64(p.Type.Size()), stored.Longest/p.Type.Size()
		}
	}
	m.Shards = shard.Cut(m.Records, m.RecordBytes())
	m.Window, m.Preshuffled = shard.WindowFor(m.RecordBytes()), order.appliesTo(m)
	if !m.Preshuffled && (m.Format == images.Format().Name || m.Format == arrays.Name) {
		m.Window = max(m.Window, min(m.Records, maxImageWindow))
	}
	return nil
}

// seal produces the shards that cutShards has laid out, and adds their checksums to m. It reports whether the shards
// were stored in the cache.
func seal(ctx context.Context, s core.Split, t *core.Table, m *shard.Manifest, to recordstore.Target) (stored bool, err error) {
	if stored, err = t.Save(ctx, m, to); err != nil {
		return false, err
	}
	if err := m.Validate(); err != nil {
		return false, &Error{Path: s.Path, File: core.MainFile(s.Files), Msg: err.Error(), Err: err}
	}
	return stored, nil
}

// checkManifest returns an error if m is invalid, has another format than the spec, or has columns that the loader
// cannot decode.
func checkManifest(spec Spec, m *shard.Manifest) error {
	if err := m.Validate(); err != nil {
		return fmt.Errorf("dataset: %w", err)
	}
	if spec.Options == nil || m.Format != spec.Format {
		return fmt.Errorf("dataset: the records were encoded from data of format %q, but the job sets data.format to %q", m.Format, spec.Format)
	}
	return checkPlanes(m)
}

// checkPlanes returns an error if m has a stored column that cannot be decoded into a batch.
func checkPlanes(m *shard.Manifest) error {
	for _, p := range m.Planes {
		if newDecode(m, p) == nil {
			return fmt.Errorf("dataset: cannot decode the preprocessed records; they are damaged, or come from another release of lockstep "+
				"(their field %q has %d values of type %q)", p.Role, p.Count, p.Type)
		}
	}
	return nil
}

// watch installs a callback on the table t that collects statistics while the shards are being hashed, and stores them
// in p, the split's summary. The callback counts the records of each class, and fingerprints the inputs so that
// duplicates between splits can be found.
func watch(p *Part, t *core.Table, m *shard.Manifest) {
	if d := m.Input.Shape; m.Format == idx.Format().Name && len(d) == 3 {
		// All images of an IDX file have the same size.
		p.Pictures = &PartImages{Heights: [2]int{d[1], d[1]}, Widths: [2]int{d[2], d[2]}}
	}
	class := slices.IndexFunc(m.Planes, func(p shard.Plane) bool { return p.Role == shard.RoleClass && p.Count == 1 && p.Name == "" })
	// In format arrays, one class per record may also be stored with the shape (N, 1).
	if class >= 0 && (len(m.Input.Target.Shape) == 0 || m.Format == arrays.Format().Name) && !m.Input.Target.Incomplete {
		p.Classes = make([]Count, m.Input.Target.Classes)
		for c := range p.Classes {
			p.Classes[c].Name = fmt.Sprint(c)
			if c < len(m.Fit.Classes) {
				p.Classes[c].Name = m.Fit.Classes[c]
			}
		}
	}
	classes := make([]int32, 1)
	t.Watch = func(plane int, b []byte) {
		size := int(t.Columns[plane].Stride)
		switch {
		case plane == 0 && len(m.Input.Features) == 0: // Package tables fingerprints named inputs itself.
			for ; len(b) >= size; b = b[size:] {
				core.NotesOf(p).Inputs.Add(stats.Fingerprint(b[:size]))
			}
		case plane == class && p.Classes != nil:
			decode := integers(m.Planes[class].Type)
			for ; len(b) >= size; b = b[size:] {
				decode(classes, b[:size])
				if int(classes[0]) < len(p.Classes) {
					p.Classes[classes[0]].Count++
				}
			}
		}
	}
}
