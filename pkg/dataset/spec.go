package dataset

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Spec holds the data section of a job.
type Spec struct {
	// Format is the name of a format of the Catalogue.
	Format string
	// Name refers to a named dataset of a cluster, such as "clothes" or "clothes@2", within
	// which the files lie. If it is empty, they are files of the user's own.
	Name string
	// Train and Test say where the records are. The zero Test means that there is
	// no test set.
	Train, Test Files
	// Validation records, if there are any, are evaluated after every epoch, and decide on
	// early stopping and the learning rate. The test set is then measured once, at the end.
	Validation Files
	// Splitter is the version of the rules by which records are held out at random; 0 is the newest.
	Splitter int
	// Options are the settings of the format: *IDX, *CSV, …
	Options Options
	// TokenizerFile names a model file that holds the pretrained tokenizers. If it is "", they are read
	// from the files of their models.
	TokenizerFile string
	// Scope says which files may be read, and where they lie; nil allows all.
	Scope *pathscope.Scope
	// Decoding holds this machine's settings for format images.
	Decoding Decoding
}

// Files says where the records of a split are. Paths are relative to the job's
// data root.
type Files struct {
	// Path is the file of a format that has one file a split. A table may be a folder or a glob pattern.
	Path string
	// Under is the folder within Path that holds the classes' folders, for format
	// images; "" is Path itself.
	Under string
	// Images and Labels are the two files of format idx; Labels may be empty.
	Images, Labels string
	// Skip leaves out the first records, Take all after that many; 0 takes all.
	Skip, Take int64
	// Fraction, in a test split without files, takes this fraction of the training
	// files' records from the training set; 0 < Fraction < 1. Tables, images and
	// JSON Lines are drawn at random by Seed; the other formats take the last.
	Fraction float64
	Seed     uint64
	// Stratify takes the same fraction of each class, or of each quantile bin of a numeric target.
	// With or without it, a Fraction leaves each class a record for training.
	Stratify bool
	// Group names a column of format csv. Rows with the same value in it stay in one split.
	// If either Test or Validation names it, it holds for both.
	Group string
	// Time names a column of dates or numbers in format csv: the latest rows are held out. It holds
	// for both sets, as Group does.
	Time string
	// Folds replaces the Fraction of a test set in formats csv and images: it is the number of folds of
	// a k-fold cross-validation. Fold is the test fold, from 1 to Folds.
	Folds, Fold int
	// Last and From replace Fraction in format series: they take the last rows of each series, or
	// those from a time on.
	Last int64
	From string
}

// heldOut reports whether the split is a part of the training files.
func (f Files) heldOut() bool { return f.Fraction != 0 || f.Folds != 0 || f.Last != 0 || f.From != "" }

// IsZero reports whether nothing is said.
func (f Files) IsZero() bool { return f == Files{} }

// Options are the settings of one format, and know how to read it. The formats of
// this package implement it.
type Options interface {
	// fit reads the training split as far as it must and sets the columns, the
	// input and the fit of m. It also returns the split's table if it has made it
	// on the way, or nil.
	fit(ctx context.Context, env *env, s split, m *shard.Manifest) (*table, error)
	// planes returns the columns that fit made for the input and the fit of m, only that of
	// the inputs if the records have no targets. It is an error if m is not of such options.
	planes(m *shard.Manifest, labelled bool) ([]shard.Plane, error)
	// load makes the records of a split readable at random, encoded as m says.
	load(ctx context.Context, env *env, s split, m *shard.Manifest) (*table, error)
	// each calls f with the records of a split, encoded as m says, in their order. A bad
	// record does not end the pass; an error of f does, and is returned.
	each(ctx context.Context, env *env, s split, m *shard.Manifest, f func(*Record) error) error
	// values returns a function that encodes a record given as a Go value, as m says. Its
	// columns hold until the next call.
	values(m *shard.Manifest) (valueEncoder, error)
}

// classFormat is the class of the entries for formats.
const classFormat = "format"

// format is one line of the table of formats: what a job can say about it, and
// how that becomes its Options.
type format struct {
	nn.Entry
	decode func(a nn.Args, bad reporter) Options
}

// reporter notes that a field, given by its path within the section, is wrong.
type reporter func(field, format string, args ...any)

// formats returns the table of formats, by name. A new format is a file of this package
// and a line here.
func formats() []format {
	return []format{csvFormat(), idxFormat(), imagesFormat(), languageFormat(), seriesFormat(), tableFormat(), textFormat()}
}

// Catalogue lists the formats and the augmentations that a job file can name, in
// the order of the documentation.
func Catalogue() []nn.Entry {
	var all []nn.Entry
	for _, f := range formats() {
		f.Class = classFormat
		all = append(all, f.Entry)
	}
	return append(all, Augmentations()...)
}

// Has reports whether the format of that name has a field.
func Has(name, field string) bool {
	return slices.ContainsFunc(formats(), func(f format) bool {
		return f.Name == name && slices.ContainsFunc(f.Fields, func(f nn.Field) bool { return f.Name == field })
	})
}

// Decode makes a Spec of the data section of a job, as YAML or JSON decode it. A
// field that is nil counts as not given. It reports all that is wrong, as Errors;
// the paths begin with "data".
func Decode(section map[string]any) (Spec, error) {
	given := map[string]any{}
	for key, value := range section {
		if value != nil {
			given[key] = value
		}
	}
	data := nn.Field{Name: "data", Type: nn.TypeFormat}
	args, wrong := nn.Check("", map[string]any{data.Name: given}, []nn.Field{data}, Catalogue())
	if len(wrong) > 0 {
		return Spec{}, errorsOf(wrong)
	}
	return NewSpec(args.Node(data.Name))
}

// NewSpec makes a Spec of a node whose kind is a format of the Catalogue. It
// reports all that is wrong, as Errors.
func NewSpec(n nn.Node) (Spec, error) {
	all := formats()
	i := slices.IndexFunc(all, func(f format) bool { return f.Name == n.Kind })
	if i < 0 {
		return Spec{}, Errors{{Path: n.Path, Msg: fmt.Sprintf("unknown format %q", n.Kind)}}
	}
	a, wrong := all[i].Args(n)
	errs := errorsOf(wrong)
	if len(errs) > 0 {
		return Spec{}, errs
	}
	bad := func(field, format string, args ...any) {
		errs = append(errs, &Error{Path: n.Path + "." + field, Msg: fmt.Sprintf(format, args...)})
	}
	spec := Spec{Format: n.Kind, Name: a.Text("name"), Train: filesOf(a.Mapping("train")), Test: filesOf(a.Mapping("test")), Validation: filesOf(a.Mapping("validation"))}
	if n.Kind == tableFormat().Name {
		spec.Format = csvFormat().Name
	}
	if a.Has("splitter") && a.Int("splitter") == firstSplitter {
		spec.Splitter = firstSplitter
	}
	if a.Has("name") {
		checkName(spec, bad)
	}
	checkFiles(spec, a, bad)
	spec.Options = all[i].decode(a, bad)
	if spec.Splitter == firstSplitter && spec.needsExactSplit() {
		bad("splitter", "1 has no folds, no split by time, and stratifies only the classes of a test set; remove it")
	}
	if len(errs) > 0 {
		return Spec{}, errs
	}
	return spec, nil
}

// sortedKeys returns the keys of m in ascending order.
func sortedKeys[T any](m map[string]T) []string { return slices.Sorted(maps.Keys(m)) }

// bound returns a bound of a field.
func bound(v float64) *float64 { return &v }
