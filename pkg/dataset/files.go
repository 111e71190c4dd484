package dataset

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/source"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// filesFields returns the fields name, train, test and validation of a format whose splits have
// files of the given keys.
func filesFields(keys ...string) []nn.Field {
	aside := []string{"skip", "take", "fraction", "seed"}
	held := slices.Clone(aside)
	for _, key := range []string{"stratify", "group", "time"} {
		if slices.Contains(keys, key) {
			aside, held = append(aside, key), append(held, key)
		}
	}
	if slices.Contains(keys, "folds") {
		aside = append(aside, "folds", "fold")
	}
	if slices.Contains(keys, "last") {
		aside, held = append(aside, "last", "from"), append(held, "last", "from")
	}
	keys = slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return slices.Contains(aside, key) })
	return []nn.Field{
		{Name: "name", Type: nn.TypeText,
			Summary: "the cluster's named dataset that has the files (`lockstep data add`): clothes, or clothes@2 for its second version"},
		{Name: "train", Type: nn.TypeMapping, Required: true, Fields: splitFields(append(slices.Clone(keys), "skip", "take")...),
			Summary: "the training files"},
		{Name: "test", Type: nn.TypeMapping, Fields: splitFields(append(slices.Clone(keys), aside...)...),
			Summary: "the test files, or fraction to hold out some of the training records"},
		{Name: "validation", Type: nn.TypeMapping, Fields: splitFields(append(slices.Clone(keys), held...)...),
			Summary: "files, or a fraction of the remaining training records, to evaluate after every epoch. Early stopping and the learning rate then depend " +
				"on them, and the test set is measured once, at the end"},
	}
}

// splitFields returns what a job can say about the files of a split, for the
// given keys.
func splitFields(keys ...string) []nn.Field {
	all := []nn.Field{
		{Name: "path", Type: nn.TypeText, Short: true, Summary: "the file or folder; for tables also a glob pattern"},
		{Name: "under", Type: nn.TypeText, Summary: "the folder within path that holds a folder for each class; by default path itself"},
		{Name: "images", Type: nn.TypeText, Summary: "the file of images"},
		{Name: "labels", Type: nn.TypeText, Summary: "the file of labels; none for records without a target"},
		{Name: "skip", Type: nn.TypeInteger, Default: 0, Min: bound(0), Max: bound(1e12), Summary: "leaves out this many records at the beginning"},
		{Name: "take", Type: nn.TypeInteger, Default: 0, Min: bound(0), Max: bound(1e12), Summary: "uses at most this many records after those skipped; 0 uses all"},
		{Name: "fraction", Type: nn.TypeNumber, Above: bound(0), Below: bound(1),
			Summary: "holds out this fraction of the training records, instead of reading other files"},
		{Name: "folds", Type: nn.TypeInteger, Min: bound(2), Max: bound(maxFolds), Summary: "divides the training records into this many folds for cross-validation, instead of a fraction"},
		{Name: "fold", Type: nn.TypeInteger, Min: bound(1), Max: bound(maxFolds), Summary: "the fold that is the test set, from 1"},
		{Name: "last", Type: nn.TypeInteger, Min: bound(1), Max: bound(1e12), Summary: "holds out this many rows at the end of each series, instead of a fraction"},
		{Name: "from", Type: nn.TypeText, Summary: "holds out the rows from this time on, such as 2024-07-01, instead of a fraction"},
		{Name: "seed", Type: nn.TypeInteger, Default: 0, Min: bound(-1 << 63), Max: bound(1 << 64),
			Summary: "seed of the random split"},
		{Name: "stratify", Type: nn.TypeBoolean, Default: false,
			Summary: "stratified split: holds out the same fraction of each class, or of each quantile bin of a numeric target"},
		{Name: "group", Type: nn.TypeText,
			Summary: "a column, such as patient: rows with the same value stay in one split. It holds for both test and validation, and is not an input unless columns gives it a type"},
		{Name: "time", Type: nn.TypeText,
			Summary: "a column of dates or numbers: the latest rows are held out. It holds for both test and validation, and is not an input unless columns gives it a type"},
	}
	return slices.DeleteFunc(all, func(f nn.Field) bool { return !slices.Contains(keys, f.Name) })
}

// filesOf returns the files of a split.
func filesOf(a nn.Args) Files {
	return Files{Path: a.Text("path"), Under: pathscope.ToSlash(a.Text("under")), Images: a.Text("images"), Labels: a.Text("labels"),
		Skip: int64(a.Int("skip")), Take: int64(a.Int("take")), Fraction: a.Float("fraction"), Seed: a.Uint64("seed"), Stratify: a.Bool("stratify"), Group: a.Text("group"),
		Last: int64(a.Int("last")), From: a.Text("from"), Time: a.Text("time"), Folds: a.Int("folds"), Fold: a.Int("fold")}
}

// checkFiles checks which fields of the splits go together.
func checkFiles(s Spec, given nn.Args, bad reporter) {
	if s.Train.main() == "" {
		bad("train", "names no file")
	}
	checkSplitColumn(s, "group", s.Test.Group, s.Validation.Group, bad)
	checkSplitColumn(s, "time", s.Test.Time, s.Validation.Time, bad)
	if h := s.holdout(); h.group != "" && h.time != "" {
		bad(strings.TrimPrefix(h.field("time"), "data."), "a split goes by group or by time; remove one of them")
	}
	for _, set := range []struct {
		field string
		files Files
	}{{"test", s.Test}, {"validation", s.Validation}} {
		if given.Has(set.field) {
			set.files.check(func(field, format string, args ...any) { bad(set.field+field, format, args...) })
		}
	}
}

// checkSplitColumn checks the columns that the field group or time names in the two sets.
func checkSplitColumn(s Spec, key, test, validation string, bad reporter) {
	const conflict = "cannot be combined with %s, which keeps the rows of a %[1]s together; remove one of them"
	switch {
	case test+validation == "":
	case test != "" && validation != "" && test != validation:
		bad("validation."+key, "is %q, but test.%s is %q; both splits go by one column", validation, key, test)
	case s.Test.Stratify:
		bad("test.stratify", conflict, key)
	case s.Validation.Stratify:
		bad("validation.stratify", conflict, key)
	}
}

// check checks the files of a test or validation set.
func (f Files) check(bad reporter) {
	switch named := f.main() != "" || f.Labels != ""; {
	case named && f.Fraction != 0:
		bad(".fraction", "the set has files of its own; give fraction or files, not both")
	case f.Folds != 0 && (named || f.Fraction != 0):
		bad(".folds", "give only one of path, fraction and folds")
	case f.Folds == 0 && f.Fold != 0:
		bad(".fold", "needs folds, the number of all folds")
	case f.Folds != 0 && (f.Fold == 0 || f.Fold > f.Folds):
		bad(".fold", "expected the fold to test, from 1 to %d; `lockstep cv` trains all of them", f.Folds)
	case named && f.heldOut(), f.Fraction != 0 && f.Last != 0, (f.Fraction != 0 || f.Last != 0) && f.From != "":
		bad("", "give only one of path, fraction, last and from")
	case !named && !f.heldOut():
		bad("", "names no file; give one, or fraction: 0.2 to set aside a part of the training files")
	case named && f.Stratify:
		bad(".stratify", "goes with fraction; the set has files of its own")
	case named && f.Group != "":
		bad(".group", "goes with fraction; the set has files of its own")
	case named && f.Time != "":
		bad(".time", "goes with fraction; the set has files of its own")
	case named && f.main() == "":
		bad(".images", "missing: labels need their images")
	case !named && (f.Skip != 0 || f.Take != 0):
		bad("", "skip and take need files; train's apply before the fraction is set aside")
	}
}

// main returns the file that holds the inputs.
func (f Files) main() string {
	if f.Images != "" {
		return f.Images
	}
	return f.Path
}

// Fields yields the fields that name files or folders, such as "data.train", and those names.
func (s *Spec) Fields() iter.Seq2[string, string] {
	return func(yield func(field, name string) bool) {
		for _, set := range s.sets() {
			for _, name := range set.files.names() {
				if !yield(set.path, name) {
					return
				}
			}
		}
	}
}

// sets returns the splits with what the job says of them.
func (s *Spec) sets() []split {
	return []split{{path: "data.train", files: s.Train}, {path: "data.test", files: s.Test}, {path: "data.validation", files: s.Validation}}
}

// names returns the files and folders of a split.
func (f Files) names() []string {
	return slices.DeleteFunc([]string{f.Path, f.Images, f.Labels}, func(name string) bool { return name == "" })
}

// Named returns the files and folders that the spec names, as it gives them.
func (s *Spec) Named() []string {
	var all []string
	for _, name := range s.Fields() {
		if !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}

// checkName checks the name of a dataset, and that the files can lie within it.
func checkName(s Spec, bad reporter) {
	if _, _, err := pathscope.ParseData(s.Name); err != nil {
		bad("name", "%v", err)
		return
	}
	for field, name := range s.Fields() {
		if strings.Contains(name, "://") || pathscope.IsAbs(name) || !filepath.IsLocal(pathscope.ToSlash(name)) {
			bad(strings.TrimPrefix(field, "data."), "%s is not in the dataset %s; give a path within it, such as train.csv", name, s.Name)
		}
	}
}

// Local returns an error if the files are those of a named dataset, which only a cluster has.
func (s *Spec) Local() error {
	if s.Name == "" || s.Scope.Sent() {
		return nil
	}
	return &Error{Path: "data.name", Msg: fmt.Sprintf("%s is a dataset of a cluster, and this reads files of this machine; "+
		"train with `lockstep submit`, or read a copy here with --set data.name=null --data-root DIR", s.Name)}
}

// FilesBelow returns the paths of all files that the dataset is read from, in order: those
// that the spec names, those in the folders that it names, and the images that its tables name. root is the job's data root.
func (s *Spec) FilesBelow(ctx context.Context, root string) ([]string, error) {
	if err := s.Local(); err != nil {
		return nil, err
	}
	var all []string
	for field, name := range s.Fields() {
		found, err := s.FilesOf(ctx, root, field, name)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// FilesOf is FilesBelow for one field and name that Fields yields.
func (s *Spec) FilesOf(ctx context.Context, root, field, name string) ([]string, error) {
	for _, from := range s.sets() {
		if from.path == field {
			files, err := s.filesOf(ctx, newEnv(root, s.Scope), from, name)
			return files, public(err)
		}
	}
	return nil, fmt.Errorf("%s is not a field that names files", field)
}

func (s *Spec) filesOf(ctx context.Context, e *env, from split, name string) ([]string, error) {
	switch o := s.Options.(type) {
	case *Series:
		return e.tableFiles(ctx, from)
	case *CSV:
		files, err := e.tableFiles(ctx, from)
		if err != nil {
			return nil, err
		}
		images, err := csvSource{o.withDefaults(), e, from}.imageFiles(ctx)
		return append(files, images...), err
	}
	return e.filesAt(ctx, from, name, s.ignores(from.files.Under))
}

// tableFiles returns the paths of the files of a table.
func (e *env) tableFiles(ctx context.Context, s split) (all []string, err error) {
	files, err := e.TableFiles(ctx, s.path, s.files.Path)
	for _, f := range files {
		src, err := e.Open(s.path, f.Name) // says what is wrong with it
		if err != nil {
			return nil, err
		}
		if err := src.Close(); err != nil {
			return nil, err
		}
		all = append(all, e.Resolve(f.Name))
	}
	return all, err
}

// filesAt returns the path of a file, or those of the files in a folder.
func (e *env) filesAt(ctx context.Context, s split, name string, ignored func(string) bool) ([]string, error) {
	full := e.Resolve(name)
	info, err := e.Scope.Stat(full)
	if err != nil || !info.IsDir() {
		src, err := e.Open(s.path, name) // says what is wrong with it
		if err != nil {
			return nil, err
		}
		return []string{full}, src.Close()
	}
	folder, done, err := e.Scope.Folder(full)
	if err != nil {
		return nil, err
	}
	var all []string
	err = source.WalkFolder(ctx, s.folder(), folder, ignored, func(file source.Entry) error {
		all = append(all, filepath.Join(full, filepath.FromSlash(file.Name)))
		return nil
	})
	return all, errors.Join(err, done())
}

// ignores returns a function that reports whether format images passes over a file or folder.
func (s *Spec) ignores(under string) func(name string) bool {
	o, _ := s.Options.(*Images)
	is := rules{first: o != nil && o.Decoder == firstDecoder}
	return func(name string) bool {
		rest, ok := nameUnder(name, under)
		return ok && is.hidden(rest)
	}
}
