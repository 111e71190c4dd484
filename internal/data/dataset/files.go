package dataset

import (
	"context"
	"fmt"
	"iter"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// filesOf converts the job's settings for one split to Files.
func filesOf(a nn.Args) Files {
	return Files{Path: a.Text("path"), Under: pathscope.ToSlash(a.Text("under")), Images: a.Text("images"), Labels: a.Text("labels"),
		Skip: int64(a.Int("skip")), Take: int64(a.Int("take")), Fraction: a.Float("fraction"), Seed: a.Uint64("seed"), Stratify: a.Bool("stratify"), Group: a.Text("group"),
		Last: int64(a.Int("last")), From: a.Text("from"), Time: a.Text("time"), Folds: a.Int("folds"), Fold: a.Int("fold"),
		Column: a.Text("column"), Copies: a.Text("copies"), NewValues: a.Text("new_values"), Sample: int64(a.Int("sample"))}
}

// checkFiles reports conflicting or missing settings in the train, test and validation sections of a job.
func checkFiles(s Spec, given nn.Args, bad core.Reporter) {
	if core.MainFile(s.Train) == "" {
		bad("train", "no training file is given; set the path of the training data")
	}
	checkShared("group", s.Test.Group, s.Validation.Group, bad)
	checkShared("time", s.Test.Time, s.Validation.Time, bad)
	checkShared("column", s.Test.Column, s.Validation.Column, bad)
	checkShared("copies", s.Test.Copies, s.Validation.Copies, bad)
	if h := s.holdout(); h.Group != "" && h.Time != "" {
		bad(strings.TrimPrefix(h.Field("time"), "data."), "the data can be split by group or by time, but not by both; remove one of them")
	}
	if h := s.holdout(); s.Test.NewValues != "" && (s.Test.Folds == 0 || h.Group+h.Time != "") {
		bad("test.new_values", "this setting needs folds and fold, and cannot be combined with group or time; to test on new values only, use group instead")
	}
	if s.Test.Sample != 0 && s.Test.NewValues == "" {
		bad("test.sample", "this setting only applies with new_values; to use fewer rows, set data.train.take instead")
	}
	for _, set := range []struct {
		field string
		files Files
	}{{"test", s.Test}, {"validation", s.Validation}} {
		if set.files.Stratify && s.holdout().Time != "" {
			bad(set.field+".stratify", "stratify cannot be combined with a split by time, which keeps rows with the same time together; remove one of them")
		}
		if given.Has(set.field) {
			checkHeldOut(set.field, set.files, func(field, format string, args ...any) { bad(set.field+field, format, args...) })
		}
	}
}

// checkShared validates a setting that applies to both the test and the validation split, such as "group". The
// arguments test and validation are the setting's values in the two splits, which must not contradict each other.
func checkShared(key, test, validation string, bad core.Reporter) {
	if test != "" && validation != "" && test != validation {
		bad("validation."+key, "is %q, but test.%s is %q; the setting applies to both splits, so remove one of them", validation, key, test)
	}
}

// checkHeldOut reports conflicting or missing settings of a test or validation split.
func checkHeldOut(split string, f Files, bad core.Reporter) {
	switch named := core.MainFile(f) != "" || f.Labels != ""; {
	case named && f.Fraction != 0:
		bad(".fraction", "this split has both its own files and a fraction of the training data; set only one of them")
	case f.Folds != 0 && (named || f.Fraction != 0):
		bad(".folds", "path, fraction and folds cannot be combined; set only one of them")
	case f.Folds == 0 && f.Fold != 0:
		bad(".fold", "fold requires folds; set folds to the total number of folds")
	case f.Folds != 0 && (f.Fold == 0 || f.Fold > f.Folds):
		bad(".fold", "fold must be the number of the fold to test on, from 1 to %d; `lockstep cv` trains all of them", f.Folds)
	case named && f.Column != "":
		bad(".column", "column holds out rows of the training file, but this split has its own files; remove either column or the files")
	case named && core.HeldOut(f), f.Fraction != 0 && f.Last != 0, (f.Fraction != 0 || f.Last != 0) && f.From != "":
		bad("", "path, fraction, last and from cannot be combined; set only one of them")
	case !named && !core.HeldOut(f):
		bad("", "no file is given for this split; set its path, or use %s to hold out part of the training data", remedy.Set("data."+split+".fraction", 0.2))
	case named && f.Stratify:
		bad(".stratify", "this setting only applies when a fraction of the training data is held out, but this split has its own files; remove it")
	case named && f.Group != "":
		bad(".group", "this setting only applies when a fraction of the training data is held out, but this split has its own files; remove it")
	case named && f.Copies != "":
		bad(".copies", "this setting only applies when a fraction of the training data is held out, but this split has its own files; remove it")
	case named && f.Time != "":
		bad(".time", "this setting only applies when a fraction of the training data is held out, but this split has its own files; remove it")
	case named && core.MainFile(f) == "":
		bad(".images", "this split has a labels file but no images file; set images too")
	case !named && (f.Skip != 0 || f.Take != 0):
		bad("", "skip and take only apply to a split that has its own files; set them in data.train, where they apply before the fraction is held out")
	}
}

// Fields yields each file or folder name in the spec, together with the job field that contains it, such as
// "data.train".
func (s *Spec) Fields() iter.Seq2[string, string] {
	return func(yield func(field, name string) bool) {
		for _, set := range s.sets() {
			for _, name := range fileNames(set.Files) {
				if !yield(set.Path, name) {
					return
				}
			}
		}
	}
}

// sets returns the training, test and validation splits, in that order. Only their field paths and their Files are
// filled in.
func (s *Spec) sets() []core.Split {
	return []core.Split{{Path: "data.train", Files: s.Train}, {Path: "data.test", Files: s.Test}, {Path: "data.validation", Files: s.Validation}}
}

// fileNames returns the files and folders of a split.
func fileNames(f Files) []string {
	return slices.DeleteFunc([]string{f.Path, f.Images, f.Labels}, func(name string) bool { return name == "" })
}

// Named returns the file and folder names in the spec, as they are written there, without duplicates.
func (s *Spec) Named() []string {
	var all []string
	for _, name := range s.Fields() {
		if !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}

// checkName validates data.name, which refers to a dataset that is stored on a cluster. It also checks that all file
// paths stay inside that dataset.
func checkName(s Spec, bad core.Reporter) {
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

// Local returns an error if the data files cannot be read on this machine, because they belong to a named dataset that
// exists only on a cluster.
func (s *Spec) Local() error {
	if s.Name == "" || s.Scope.Sent() {
		return nil
	}
	return &Error{Path: "data.name", Msg: fmt.Sprintf("the dataset %s is stored on a cluster, so a local run cannot read it. "+
		"Train on the cluster with `lockstep submit`. To train on a local copy instead, use %s "+
		"and set the data root to the copy's folder (--data-root DIR on the command line)",
		s.Name, remedy.Set("data.name", nil))}
}

// FilesBelow returns the sorted paths of all files from which the dataset is read. These are the files in the spec, the
// files inside its folders, and the images that its tables refer to. root is the job's data root.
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

// FilesOf is like [Spec.FilesBelow], but for a single field and name that [Spec.Fields] yields.
func (s *Spec) FilesOf(ctx context.Context, root, field, name string) ([]string, error) {
	for _, from := range s.sets() {
		if from.Path == field {
			files, err := s.filesOf(ctx, core.NewEnv(root, s.Scope), from, name)
			return files, core.Public(err)
		}
	}
	return nil, fmt.Errorf("%s is not a field that names files", field)
}

func (s *Spec) filesOf(ctx context.Context, e *core.Env, from core.Split, name string) ([]string, error) {
	if parts, err := s.parts(ctx, e, from); parts != nil || err != nil {
		return parts, err
	}

	h := s.hooks()
	if h.Ignored != nil {
		return filesAt(ctx, e, from, name, h.Ignored(from.Files.Under))
	}
	files, err := tableFiles(ctx, e, from.Path, name)
	if err != nil || h.NamedFiles == nil {
		return files, err
	}
	named, err := h.NamedFiles(ctx, e, from)
	return append(files, named...), err
}

// parts returns the paths of the archives or Parquet files that a split consists of. It returns nil if the format has
// no Parts hook to list such files.
func (s *Spec) parts(ctx context.Context, e *core.Env, from core.Split) ([]string, error) {
	if parts := s.hooks().Parts; parts != nil {
		return parts(ctx, e, from)
	}
	return nil, nil
}

// tableFiles returns the paths of the files of a table or a text.
func tableFiles(ctx context.Context, e *core.Env, field, name string) (all []string, err error) {
	files, err := e.TableFiles(ctx, field, name)
	for _, f := range files {
		src, err := e.Open(field, f.Name) // Open the file only to get a descriptive error if it cannot be read.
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

// filesAt returns the path of name if it is a file, and the paths of the files inside it if it is a folder.
func filesAt(ctx context.Context, e *core.Env, s core.Split, name string, ignored func(string) bool) ([]string, error) {
	full := e.Resolve(name)
	if !e.IsFolder(name) {
		src, err := e.Open(s.Path, name) // Open the file only to get a descriptive error if it cannot be read.
		if err != nil {
			return nil, err
		}
		return []string{full}, src.Close()
	}
	var all []string
	err := e.Walk(ctx, s.Folder(), ignored, func(file inventory.File) error {
		all = append(all, filepath.Join(full, filepath.FromSlash(file.Name)))
		return nil
	})
	return all, err
}
