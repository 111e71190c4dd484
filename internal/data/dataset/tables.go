package dataset

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/series"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// WithOutputs returns a copy of s for a job with the given named outputs. A job with a single loss has no outputs.
// Outputs that do not match the data are reported as Errors.
func (s Spec) WithOutputs(outputs []Output) (Spec, error) {
	var errs Errors
	bad := func(path, format string, args ...any) {
		errs = append(errs, &Error{Path: path, Msg: fmt.Sprintf(format, args...)})
	}
	if table, ok := s.Options.(*CSV); ok {
		o := *table
		tables.SetOutputs(&o, outputs, bad)
		s.Options = &o
	} else if i := slices.IndexFunc(outputs, func(o Output) bool { return o.Mask != "" }); i >= 0 {
		bad(fmt.Sprintf("outputs[%d].mask", i), "a mask requires data of format csv, but the data has format %s; remove the mask", s.Format)
	}
	if len(errs) > 0 {
		return s, errs
	}
	return s, nil
}

// Profile infers the column types of the training table of a spec in format csv or series. It reads the table once,
// including the rows that would be held out, and detects the header and the separator. Columns whose type the spec sets
// keep that type. The spec need not have a target. Errors are *Error or Errors.
func Profile(ctx context.Context, spec Spec, root string) (*profile.Table, error) {
	var o CSV
	_, ordered := spec.Options.(*Series)
	switch options := spec.Options.(type) {
	case *CSV:
		o = *options
	case *Series:
		o, o.Dates = options.CSV, options.Dates
	default:
		return nil, &Error{Path: "data.format", Msg: fmt.Sprintf("%q is not a table format; expected csv or series", spec.Format)}
	}
	if err := spec.Local(); err != nil {
		return nil, err
	}
	train, _, _ := spec.splits()
	ctx, end := parsecache.With(ctx)
	defer end()
	var t *profile.Table
	known, err := remember(ctx, spec, root, "profile", func() (_ *profile.Table, err error) {
		var namesFiles bool
		t, namesFiles, err = tables.Profile(ctx, o, ordered, spec.env(root), train)
		if namesFiles {
			// Return nil so that the profile is not cached. The table refers to other files, and the profile depends on
			// whether they exist.
			return nil, err
		}
		return t, err
	})
	return cmp.Or(known, t), core.Public(err)
}

// ReviewInputs refines the column types in t, a result of Profile, by testing the columns against the targets on the
// training rows. Automatic jobs use it.
//
// In addition to what ReviewIdentifiers does, it searches for target leakage again, and treats phrases with recurring
// words as text. It ignores file paths, and inferred categories that a network would only memorize. It holds up to 8
// million fields in memory. Errors are *Error or Errors.
//
// With a text encoder, a column of phrases becomes text only if it predicts a target. A column of names would cost an
// extra pass of the encoder, or break up a pair of texts.
func ReviewInputs(ctx context.Context, spec Spec, root string, t *profile.Table, hasEncoder bool) error {
	if o, ok := spec.Options.(*CSV); ok {
		tables.IgnorePaths(o, t)
	}
	return review(ctx, spec, root, t, fmt.Sprint("inputs ", hasEncoder), func(ctx context.Context, o CSV, train core.Split) error {
		return tables.ReviewColumns(ctx, o, spec.env(root), train, t, !hasEncoder)
	})
}

// ReviewIdentifiers checks the columns that look like identifiers in t, a result of Profile. It tests whether each of
// them helps to predict a target, given the other inputs. If so, the column becomes text in t, or t gets a warning
// about it.
//
// The test holds a sample of about 5,000 training rows in memory, and does not learn from held-out targets. Errors are
// *Error or Errors.
func ReviewIdentifiers(ctx context.Context, spec Spec, root string, t *profile.Table) error {
	return review(ctx, spec, root, t, "identifiers", func(ctx context.Context, o CSV, train core.Split) error {
		return tables.Review(ctx, o, spec.env(root), train, t)
	})
}

// review runs a statistical test on the training split of a table. The table is read with the column types in its
// profile t, and the test updates that profile. The updated profile is cached. The string kind names the test in the
// cache key.
func review(ctx context.Context, spec Spec, root string, t *profile.Table, kind string, test func(context.Context, CSV, core.Split) error) error {
	o, ok := spec.Options.(*CSV)
	if !ok {
		return &Error{Path: "data.format", Msg: fmt.Sprintf("only tables of format csv can be analyzed by column, but the data has format %s", spec.Format)}
	}
	if err := spec.Local(); err != nil {
		return err
	}
	given := spec
	spec.Options = tables.Typed(*o, t) // A stratified split depends on the type of the target, so apply the types first.
	train, _, _ := spec.splits()
	ctx, end := parsecache.With(ctx)
	defer end()

	// This check looks at image files that the cache key does not cover, so it runs every time.
	tables.WarnOfImageIDs(o, spec.env(root), train, t)
	profiled, err := json.Marshal(t)
	// The cache key does not cover the images of an image column, so do not cache the result for such a table.
	if err != nil || slices.ContainsFunc(t.Columns, func(c profile.Column) bool { return c.Type == core.ColImage }) {
		return core.Public(test(ctx, *o, train))
	}
	reviewed, err := remember(ctx, given, root, "review "+kind+string(profiled), func() (*profile.Table, error) { return t, test(ctx, *o, train) })
	if err == nil {
		// Copy into the existing slice, because the caller may hold pointers to its elements.
		reviewed.Columns = append(t.Columns[:0], reviewed.Columns...)
		*t = *reviewed
	}
	return core.Public(err)
}

// HFFeatures returns the columns of a training table that its Hugging Face metadata declares as class labels or images.
// The map holds the type that the option CSV.HFFeatures gives to each column. No rows are read. The result is empty for
// other data.
func HFFeatures(ctx context.Context, spec Spec, root string) (map[string]string, error) {
	o, ok := spec.Options.(*CSV)
	if !ok || spec.Local() != nil {
		return nil, nil
	}
	train, _, _ := spec.splits()
	types, err := tables.Features(ctx, *o, spec.env(root), train)
	return types, core.Public(err)
}

// ProfileSeries analyzes the timestamps in the training file of a spec in format series, including the rows that would
// be held out. The spec's window and horizon do not affect the result.
func ProfileSeries(ctx context.Context, spec Spec, root string) (p *SeriesProfile, err error) {
	defer func() { err = core.Public(err) }()
	o, err := profiledSeries(spec)
	if err != nil {
		return nil, err
	}
	ctx, end := parsecache.With(ctx)
	defer end()
	s := core.Split{Path: "data.train", Files: spec.Train, Part: partition.Part{Skip: spec.Train.Skip, Take: spec.Train.Take}, Fitted: true}
	return series.Profile(ctx, o, spec.env(root), s)
}

// ProfileSeriesTargets analyzes the target values in the training split of a spec in format series.
func ProfileSeriesTargets(ctx context.Context, spec Spec, root string) (t *SeriesTargets, err error) {
	defer func() { err = core.Public(err) }()
	o, err := profiledSeries(spec)
	if err != nil || tables.ColumnType(&o.CSV, tables.ClassTarget(&o.CSV)) != core.ColNumber {
		return &SeriesTargets{Season: 1}, err
	}
	ctx, end := parsecache.With(ctx)
	defer end()
	train, _, _ := spec.splits()
	return series.ProfileTargets(ctx, o, spec.env(root), train)
}

// profiledSeries returns the series options of a spec, relaxed for profiling so that missing values and future rows are
// not errors.
func profiledSeries(spec Spec) (*Series, error) {
	given, err := localSeries(spec)
	if err != nil {
		return nil, err
	}
	o := *given
	o.Missing, o.FirstStep = "last", 1
	return &o, nil
}

// FitSeries fits the preprocessing on the training rows of a spec in format series, without building the input windows.
// The returned manifest has Input and Fit, but no records.
func FitSeries(ctx context.Context, spec Spec, root string) (*shard.Manifest, error) {
	o, err := localSeries(spec)
	if err != nil {
		return nil, err
	}
	train, _, _ := spec.splits()
	m := &shard.Manifest{Version: shard.Version, Format: spec.Format, Split: shard.Train}
	ctx, end := parsecache.With(ctx)
	defer end()
	_, err = o.Reader().Fit(ctx, spec.env(root), train, m)
	return m, core.Public(err)
}

// localSeries returns the series options of a spec. It returns an error if the spec has another format, or if its files
// are not on this machine.
func localSeries(spec Spec) (*Series, error) {
	o, ok := spec.Options.(*Series)
	if !ok {
		return nil, &Error{Path: "data.format", Msg: fmt.Sprintf("only data of format series can be analyzed as a time series, but the data has format %s", spec.Format)}
	}
	return o, spec.Local()
}
