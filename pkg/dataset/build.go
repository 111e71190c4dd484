package dataset

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/arrays"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/idx"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/imagecache"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/images"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Manifests describe the records of a dataset. Test and Validation are nil if the spec
// names no such set.
type Manifests struct{ Train, Test, Validation *shard.Manifest }

// maxImageWindow bounds the images, or records of arrays, that are shuffled together unless they are preshuffled. They are often
// sorted by class, so the few shards of an ordinary window would give a lane the same classes for many steps.
const maxImageWindow = 1 << 20

// Build is BuildAll without the validation set.
func Build(ctx context.Context, spec Spec, root string) (train, test *shard.Manifest, err error) {
	all, err := BuildAll(ctx, spec, root)
	return all.Train, all.Test, err
}

// BuildAll reads all files of a dataset below root, checks every record, fits on the
// training split and returns the manifests. What is wrong with the data is an *Error, which
// names the file, the record or line, and what to do.
func BuildAll(ctx context.Context, spec Spec, root string) (Manifests, error) {
	all, _, err := Inspect(ctx, spec, root)
	return all, err
}

// Inspect is BuildAll, and also says what was read. The Summary is nil if there is an error.
// Before records are encoded, the functions of adapt are called with the fit of the training
// split. They may change it as Spec.Continue does.
//
// With Decoding.Cache, Inspect stores the shards there, and parses nothing if the cache has the
// result for the same data and settings.
func Inspect(ctx context.Context, spec Spec, root string, adapt ...func(fitted *shard.Manifest) error) (Manifests, *Summary, error) {
	if spec.Options == nil {
		return Manifests{}, nil, &Error{Path: "data.format", Msg: "the spec has no format"}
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

// preparation is one call of Inspect.
type preparation struct {
	spec       Spec
	root       string
	tokenizers []shard.Tokenizer
	adapt      []func(*shard.Manifest) error

	// fitted and adapted are the fit before and after adapt, or nil until it was called.
	fitted  json.RawMessage
	adapted *shard.Manifest
	stored  []string           // the shards that are in the cache
	images  *imagecache.Images // nil without a cache, and for other formats
}

func (p *preparation) env() *core.Env {
	e := p.spec.env(p.root)
	e.Decoded = p.images
	return e
}

// run reads the data.
func (p *preparation) run(ctx context.Context) (all Manifests, seen *Summary, err error) {
	spec := p.spec
	train, test, tested := spec.splits()
	validation, validated := spec.validation()
	if core.HeldOut(spec.Validation) {
		validation.Holdout = train.Holdout
	}
	seen = &Summary{Format: spec.Format, Train: &Part{File: core.MainFile(train.Files)}}
	core.NotesOf(seen.Train).Trained = true
	train.Seen = seen.Train
	all.Train = &shard.Manifest{Version: shard.Version, Format: spec.Format, Split: shard.Train, Fit: shard.Fit{Splitter: spec.splitter()}}
	all.Train.Fit.Tokenizers = slices.Clone(p.tokenizers)
	announce(ctx, train)
	t, err := spec.Options.Reader().Fit(ctx, p.env(), train, all.Train)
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

// adaptTable adapts a fit. It returns the table, or nil if that must be made anew.
func (p *preparation) adaptTable(t *core.Table, fitted *shard.Manifest) (*core.Table, error) {
	classes := fitted.Fit.Classes
	err := p.adaptFit(fitted)
	if t != nil && (err != nil || !slices.Equal(classes, fitted.Fit.Classes)) {
		return nil, errors.Join(err, t.Close()) // its classes have other numbers
	}
	return t, err
}

// complete completes the manifest of a split. Its table is made if there is none yet.
func (p *preparation) complete(ctx context.Context, from core.Split, t *core.Table, m *shard.Manifest, order Preshuffle) (err error) {
	if t == nil {
		announce(ctx, from)
		if t, err = p.spec.Options.Reader().Load(ctx, p.env(), from, m); err != nil {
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

// cutShards completes the manifest of a table, except for the checksums.
func cutShards(s core.Split, t *core.Table, m *shard.Manifest, order Preshuffle) error {
	if t.Records == 0 && s.Part.Validation.Fraction > 0 {
		return &Error{Path: "data.validation.fraction", File: core.MainFile(s.Files), Msg: fmt.Sprintf(
			"%v leaves no records for the %s set; give another fraction, or more records", s.Part.Validation.Fraction, m.Split)}
	}
	if t.Records == 0 && s.Part.Fraction > 0 {
		return &Error{Path: "data.test.fraction", File: core.MainFile(s.Files), Msg: fmt.Sprintf(
			"%v leaves no records for the %s set; give another fraction, or more records", s.Part.Fraction, m.Split)}
	}
	if t.Records == 0 {
		return &Error{Path: s.Path, File: core.MainFile(s.Files), Msg: "has no records for this set; check skip, take and fraction"}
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

// seal makes the shards that cutShards has laid out, and adds their checksums to m. It reports whether the cache has them.
func seal(ctx context.Context, s core.Split, t *core.Table, m *shard.Manifest, to recordstore.Target) (stored bool, err error) {
	if stored, err = t.Save(ctx, m, to); err != nil {
		return false, err
	}
	if err := m.Validate(); err != nil {
		return false, &Error{Path: s.Path, File: core.MainFile(s.Files), Msg: err.Error(), Err: err}
	}
	return stored, nil
}

// checkManifest refuses a manifest that the loader could not decode.
func checkManifest(spec Spec, m *shard.Manifest) error {
	if err := m.Validate(); err != nil {
		return fmt.Errorf("dataset: %w", err)
	}
	if spec.Options == nil || m.Format != spec.Format {
		return fmt.Errorf("dataset: the manifest is of format %q, the job of format %q", m.Format, spec.Format)
	}
	return checkPlanes(m)
}

// checkPlanes refuses columns that a batch has no place for.
func checkPlanes(m *shard.Manifest) error {
	for _, p := range m.Planes {
		if newDecode(m, p) == nil {
			return fmt.Errorf("dataset: plane %q of %d %q cannot be decoded by this version", p.Role, p.Count, p.Type)
		}
	}
	return nil
}

// watch describes the records of a table in a split while their checksums are made: how many
// each class has, and which inputs are there.
func watch(p *Part, t *core.Table, m *shard.Manifest) {
	if d := m.Input.Shape; m.Format == idx.Format().Name && len(d) == 3 {
		p.Pictures = &PartPictures{Heights: [2]int{d[1], d[1]}, Widths: [2]int{d[2], d[2]}} // all are alike
	}
	class := slices.IndexFunc(m.Planes, func(p shard.Plane) bool { return p.Role == shard.RoleClass && p.Count == 1 && p.Name == "" })
	if class >= 0 && (len(m.Input.Target.Shape) == 0 || m.Format == arrays.Format().Name) && !m.Input.Target.Incomplete { // an array may have the shape (N, 1)
		p.Classes = make([]Count, m.Input.Target.Classes)
		for c := range p.Classes {
			if p.Classes[c].Name = fmt.Sprint(c); c < len(m.Fit.Classes) {
				p.Classes[c].Name = m.Fit.Classes[c]
			}
		}
	}
	classes := make([]int32, 1)
	t.Watch = func(plane int, b []byte) {
		size := int(t.Columns[plane].Stride)
		switch {
		case plane == 0 && len(m.Input.Features) == 0: // package tables adds named inputs
			for ; len(b) >= size; b = b[size:] {
				core.NotesOf(p).Inputs.Add(stats.Fingerprint(b[:size]))
			}
		case plane == class && p.Classes != nil:
			decode := integers(m.Planes[class].Type)
			for ; len(b) >= size; b = b[size:] {
				if decode(classes, b[:size]); int(classes[0]) < len(p.Classes) {
					p.Classes[classes[0]].Count++
				}
			}
		}
	}
}
