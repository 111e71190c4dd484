package core

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Files specifies where the records of a split come from. Paths are relative to the job's data root.
type Files struct {
	// Path is the split's file, in formats that have one file per split. For a table it may also be a folder or a glob
	// pattern.
	Path string
	// Under applies to image datasets. It names the folder inside Path that contains one subfolder per class. If it is
	// empty, the class folders are directly in Path.
	Under string
	// Images and Labels are the two files of format idx; Labels may be empty.
	Images, Labels string
	// Skip is the number of records to leave out at the beginning. Take is the maximum number of records to use after
	// those, and 0 means no limit.
	Skip, Take int64
	// Fraction holds out this fraction of the training records, for a split that has no files of its own. It must be
	// between 0 and 1, exclusive. Records of tables, images, arrays, tagged text and JSON Lines are drawn at random
	// using Seed. The other formats hold out the last records.
	Fraction float64
	Seed     uint64
	// Stratify holds out the same fraction of each class, or of each quantile bin of a numeric target. Even without
	// Stratify, every class keeps at least one record for training.
	Stratify bool
	// Group is the name of a column in format csv. Rows with the same value in that column stay in the same split.
	// Setting it for either the test or the validation split applies it to both.
	Group string
	// Time is the name of a column of dates or numbers in format csv. The rows with the latest values are held out.
	// Like Group, it applies to both the test and the validation split.
	Time string
	// Column is the name of a column in format csv that names the split of each row, with values such as train and test.
	// The split consists of the rows that the column marks for it, unless Fraction or Folds is set. In either case, the
	// rows that are marked as test are never trained on.
	Column string
	// Copies specifies how rows with equal inputs are split in format csv: "together", "appended" or "apart", which is
	// the default. Like Group, it applies to both the test and the validation split.
	Copies string
	// NewValues is the name of a column in format csv whose values, instead of the rows, are divided into Folds. It
	// applies only to the test split. If Sample is not 0, only about that many rows of the table are then used.
	NewValues string
	Sample    int64
	// Folds is the number of folds of a k-fold cross-validation, and Fold is the fold to use as the test set, from 1 to
	// Folds. They are an alternative to Fraction in formats csv, images and arrays.
	Folds, Fold int
	// Last and From are alternatives to Fraction in format series. Last holds out that many rows at the end of each
	// series, and From holds out all rows from that time on.
	Last int64
	From string
}

// IsZero reports whether no field of f is set.
func (f Files) IsZero() bool { return f == Files{} }

// HeldOut reports whether the split is held out from the training files instead of having files of its own.
func HeldOut(f Files) bool { return Drawn(f) || f.Last != 0 || f.From != "" || f.Column != "" }

// Drawn reports whether the split is a fraction or a fold of the training records.
func Drawn(f Files) bool { return f.Fraction != 0 || f.Folds != 0 }

// These are the values of Files.Copies.
const (
	CopiesTogether = "together"
	CopiesAppended = "appended"
	CopiesApart    = "apart"
)

// MainFile returns the file that holds the inputs.
func MainFile(f Files) string {
	if f.Images != "" {
		return f.Images
	}
	return f.Path
}

// FilesFields returns the schema of the job fields name, train, test and validation for a format. keys lists the
// per-split settings that the format supports, such as "path" or "stratify". Tabular formats also get the field refit.
func FilesFields(keys ...string) []nn.Field {
	// The test and validation splits accept further settings besides their files. The list aside holds those of the
	// test split, and the list held those of the validation split. Only the test split can be a cross-validation fold.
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
			Summary: "the name of a dataset that was added to the cluster with `lockstep data add` and contains the files. For example, write " +
				"`clothes`, or `clothes@2` for its second version"},
		{Name: "train", Type: nn.TypeMapping, Required: true, Fields: splitFields(append(slices.Clone(keys), "skip", "take")...),
			Summary: "the training files"},
		{Name: "test", Type: nn.TypeMapping, Fields: splitFields(append(slices.Clone(keys), aside...)...),
			Summary: "the test files, or a `fraction` of the training records to hold out"},
		{Name: "validation", Type: nn.TypeMapping, Fields: splitFields(append(slices.Clone(keys), held...)...),
			Summary: "the validation files, or a `fraction` of the remaining training records to hold out. The validation set is evaluated after every " +
				"epoch, and drives early stopping and the `plateau` schedule. The test set is then evaluated only once, at the end"},
	}
	if !table {
		return fields
	}
	return append(fields, nn.Field{Name: "refit", Type: nn.TypeBoolean, Default: false,
		Summary: "retrains the model at the end on all rows of `train`, including the held-out rows, for the same number of steps. The reported " +
			"metrics come from the first training"})
}

// splitFields returns the schema of the per-split settings whose names are in keys.
func splitFields(keys ...string) []nn.Field {
	const splitColumnNote = "The rule applies to both the test set and the validation set. The model does not read the column unless `columns` gives it a type"

	all := []nn.Field{
		{Name: "path", Type: nn.TypeText, Short: true, Summary: "the file or folder to read. For tables and image archives, it may also be a glob pattern"},
		{Name: "under", Type: nn.TypeText, Summary: "the subfolder of `path` that contains the class folders, if they are not directly in `path`"},
		{Name: "images", Type: nn.TypeText, Summary: "the file that contains the images"},
		{Name: "labels", Type: nn.TypeText, Summary: "the file that contains the labels. Leave it out if the records have no target"},
		{Name: "skip", Type: nn.TypeInteger, Default: 0, Min: Bound(0), Max: Bound(1e12),
			Summary: "leaves out this many records at the beginning. For plain text, `skip` and `take` count characters instead of records"},
		{Name: "take", Type: nn.TypeInteger, Default: 0, Min: Bound(0), Max: Bound(1e12), Summary: "uses at most this many of the remaining records, or all of them if it is 0"},
		{Name: "fraction", Type: nn.TypeNumber, Above: Bound(0), Below: Bound(1),
			Summary: "holds out this fraction of the training records, instead of reading other files"},
		{Name: "folds", Type: nn.TypeInteger, Min: Bound(2), Max: Bound(maxFolds), Summary: "divides the training records into this many folds for cross-validation, instead of a fraction"},
		{Name: "fold", Type: nn.TypeInteger, Min: Bound(1), Max: Bound(maxFolds), Summary: "the fold to use as the test set, counted from 1"},
		{Name: "last", Type: nn.TypeInteger, Min: Bound(1), Max: Bound(1e12), Summary: "holds out this many rows at the end of each series, instead of a fraction"},
		{Name: "from", Type: nn.TypeText, Summary: "holds out the rows from this time on, such as 2024-07-01, instead of a fraction"},
		{Name: "seed", Type: nn.TypeInteger, Default: 0, Min: Bound(-1 << 63), Max: Bound(1 << 64),
			Summary: "the seed of the random split"},
		{Name: "stratify", Type: nn.TypeBoolean, Default: false,
			Summary: "holds out the same fraction of each class. A numeric target is first divided into quantile bins"},
		{Name: "group", Type: nn.TypeText,
			Summary: "keeps rows in the same split if they have the same value in this column, such as a patient ID. " + splitColumnNote},
		{Name: "time", Type: nn.TypeText,
			Summary: "holds out the latest rows according to this column of dates or numbers. " + splitColumnNote},
	}
	return slices.DeleteFunc(all, func(f nn.Field) bool { return !slices.Contains(keys, f.Name) })
}

const maxFolds = 1000
