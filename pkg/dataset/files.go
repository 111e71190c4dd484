package dataset

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// filesFields returns the fields name, train, test and validation of a format whose splits have
// files of the given keys.
func filesFields(keys ...string) []nn.Field {
	aside := []string{"skip", "take", "fraction", "seed"}
	held := slices.Clone(aside)
	if slices.Contains(keys, "stratify") {
		aside = append(aside, "stratify")
	}
	if slices.Contains(keys, "group") {
		aside, held = append(aside, "group"), append(held, "group")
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
		{Name: "path", Type: nn.TypeText, Short: true, Summary: "the file or folder"},
		{Name: "under", Type: nn.TypeText, Summary: "the folder within path that holds a folder for each class; by default path itself"},
		{Name: "images", Type: nn.TypeText, Summary: "the file of images"},
		{Name: "labels", Type: nn.TypeText, Summary: "the file of labels; none for records without a target"},
		{Name: "skip", Type: nn.TypeInteger, Default: 0, Min: bound(0), Max: bound(1e12), Summary: "leaves out this many records at the beginning"},
		{Name: "take", Type: nn.TypeInteger, Default: 0, Min: bound(0), Max: bound(1e12), Summary: "uses at most this many records after those skipped; 0 uses all"},
		{Name: "fraction", Type: nn.TypeNumber, Above: bound(0), Below: bound(1),
			Summary: "holds out this fraction of the training records, instead of reading other files"},
		{Name: "seed", Type: nn.TypeInteger, Default: 0, Min: bound(-1 << 63), Max: bound(1 << 64),
			Summary: "seed of the random split"},
		{Name: "stratify", Type: nn.TypeBoolean, Default: false,
			Summary: "stratified split: holds out the same fraction of each class. Either way, each class keeps a record for training"},
		{Name: "group", Type: nn.TypeText,
			Summary: "a column, such as patient: rows with the same value stay in one split, and fraction counts values. It holds for both test and validation, and is not an input unless columns gives it a type"},
	}
	return slices.DeleteFunc(all, func(f nn.Field) bool { return !slices.Contains(keys, f.Name) })
}

// filesOf returns the files of a split.
func filesOf(a nn.Args) Files {
	return Files{Path: a.Text("path"), Under: pathscope.ToSlash(a.Text("under")), Images: a.Text("images"), Labels: a.Text("labels"),
		Skip: int64(a.Int("skip")), Take: int64(a.Int("take")), Fraction: a.Float("fraction"), Seed: a.Uint64("seed"), Stratify: a.Bool("stratify"), Group: a.Text("group")}
}

// checkFiles checks which fields of the splits go together.
func checkFiles(s Spec, given nn.Args, bad reporter) {
	if s.Train.main() == "" {
		bad("train", "names no file")
	}
	switch test, validation := s.Test.Group, s.Validation.Group; {
	case test != "" && validation != "" && test != validation:
		bad("validation.group", "is %q, but test.group is %q; both splits go by one column", validation, test)
	case test+validation != "" && s.Test.Stratify:
		bad("test.stratify", "cannot be combined with group, which keeps the rows of a group together; remove one of them")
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

// check checks the files of a test or validation set.
func (f Files) check(bad reporter) {
	switch named := f.main() != "" || f.Labels != ""; {
	case named && f.Fraction != 0:
		bad(".fraction", "the set has files of its own; give fraction or files, not both")
	case !named && f.Fraction == 0:
		bad("", "names no file; give one, or fraction: 0.2 to set aside a part of the training files")
	case named && f.Stratify:
		bad(".stratify", "goes with fraction; the set has files of its own")
	case named && f.Group != "":
		bad(".group", "goes with fraction; the set has files of its own")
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
