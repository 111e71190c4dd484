package core

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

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

// IsZero reports whether nothing is said.
func (f Files) IsZero() bool { return f == Files{} }

// HeldOut reports whether the split is a part of the training files.
func HeldOut(f Files) bool { return f.Fraction != 0 || f.Folds != 0 || f.Last != 0 || f.From != "" }

// MainFile returns the file that holds the inputs.
func MainFile(f Files) string {
	if f.Images != "" {
		return f.Images
	}
	return f.Path
}

// FilesFields returns the fields name, train, test and validation of a format whose splits have
// files of the given keys. Formats of tables also get refit.
func FilesFields(keys ...string) []nn.Field {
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
	table := slices.Contains(keys, "last") || slices.Contains(keys, "group")
	keys = slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return slices.Contains(aside, key) })
	fields := []nn.Field{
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
	if !table {
		return fields
	}
	return append(fields, nn.Field{Name: "refit", Type: nn.TypeBoolean, Default: false,
		Summary: "after the evaluation, trains the model again on all rows of `train`, the held-out ones included, for as many steps. The results stay those of the first training"})
}

// splitFields returns what a job can say about the files of a split, for the
// given keys.
func splitFields(keys ...string) []nn.Field {
	all := []nn.Field{
		{Name: "path", Type: nn.TypeText, Short: true, Summary: "the file or folder; for tables and archives of images also a glob pattern"},
		{Name: "under", Type: nn.TypeText, Summary: "the folder within path that holds a folder for each class; by default path itself"},
		{Name: "images", Type: nn.TypeText, Summary: "the file of images"},
		{Name: "labels", Type: nn.TypeText, Summary: "the file of labels; none for records without a target"},
		{Name: "skip", Type: nn.TypeInteger, Default: 0, Min: Bound(0), Max: Bound(1e12), Summary: "leaves out this many records at the beginning; skip and take count characters in a running text"},
		{Name: "take", Type: nn.TypeInteger, Default: 0, Min: Bound(0), Max: Bound(1e12), Summary: "uses at most this many records after those skipped; 0 uses all"},
		{Name: "fraction", Type: nn.TypeNumber, Above: Bound(0), Below: Bound(1),
			Summary: "holds out this fraction of the training records, instead of reading other files"},
		{Name: "folds", Type: nn.TypeInteger, Min: Bound(2), Max: Bound(maxFolds), Summary: "divides the training records into this many folds for cross-validation, instead of a fraction"},
		{Name: "fold", Type: nn.TypeInteger, Min: Bound(1), Max: Bound(maxFolds), Summary: "the fold that is the test set, from 1"},
		{Name: "last", Type: nn.TypeInteger, Min: Bound(1), Max: Bound(1e12), Summary: "holds out this many rows at the end of each series, instead of a fraction"},
		{Name: "from", Type: nn.TypeText, Summary: "holds out the rows from this time on, such as 2024-07-01, instead of a fraction"},
		{Name: "seed", Type: nn.TypeInteger, Default: 0, Min: Bound(-1 << 63), Max: Bound(1 << 64),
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

const maxFolds = 1000
