package core

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// These are the versions of the algorithm that holds out records at random. FirstSplitter draws each record
// independently, so the size of a split is only approximate, and in a split by group the fraction counts groups instead
// of records. ExactSplitter makes splits of an exact size, by the positions of the records in their file.
// ContentSplitter does so by their content (see partition.Content), except for folds and splits by time.
const (
	FirstSplitter   = 1
	ExactSplitter   = 2
	ContentSplitter = 3
)

// SplitterField returns the schema of the job field that selects the version of the random split.
func SplitterField() nn.Field {
	return nn.Field{Name: "splitter", Type: nn.TypeInteger, Default: ExactSplitter, Min: Bound(FirstSplitter), Max: Bound(ContentSplitter),
		Summary: "the version of the algorithm that splits records at random. Version 1 decides for each record independently, so the held-out fraction is only approximate. " +
			"Version 2 draws records by their position in the file, and version 3 by their content. lockstep chooses 3 for a new job"}
}

// UnseenField returns the schema of the job field that restricts the held-out sets of a continued model.
func UnseenField() nn.Field {
	return nn.Field{Name: "unseen", Type: nn.TypeMapping,
		Summary: "restricts the held-out sets to records that the start model was not trained on. lockstep sets it when you continue a model with `splitter: 3`",
		Fields: []nn.Field{
			{Name: "below", Type: nn.TypeNumber, Above: Bound(0), Max: Bound(1),
				Summary: "holds out only records whose hash, as a fraction, is below this bound. 1 declares that all records are new"},
			{Name: "gaps", Type: nn.TypeIntegers, Min: Bound(0), Max: Bound(partition.GapCells - 1),
				Summary: "ranges of that hash which are not held out although they are below the bound. The number 37 stands for 0.0037 up to 0.0038"},
			{Name: "seed", Type: nn.TypeInteger, Min: Bound(-1 << 63), Max: Bound(1 << 64), Summary: "the seed of that hash"},
			{Name: "columns", Type: nn.TypeTexts, Summary: "the columns of a table that are hashed, by default its inputs. For conversations, `[answers]` hashes the answers as well as the prompts"},
			{Name: "every_class", Type: nn.TypeBoolean,
				Summary: "gives the validation set a record of each class, unless that would leave the training set or the test set without one"},
		}}
}

// Holdout assigns the records of the training file to the training, validation and test splits, with exact sizes. All
// splits of that file share one Holdout, so that the assignment is computed only once.
type Holdout struct {
	Test, Validation Files
	Group, Time      string // the column to split by, if any
	Column, Copies   string // the values of Files.Column and Files.Copies, from whichever split sets them
	// ByContent selects ContentSplitter, and Unseen holds the job field of that name. The format sets Hashed to the
	// columns that it hashes, and Checksums to the value of shard.Unseen.Checksums.
	ByContent bool
	Unseen    shard.Unseen
	Hashed    []string
	Checksums *shard.Checksums

	// Left describes the records that training leaves unseen. It is set by Split.Assigned, if ByContent is true.
	Left  *shard.Unseen
	roles partition.Assignment // the split of each record; nil until Split.Assigned has computed it
	sizes partition.Sizes
}

// Size returns the number of records in the test or the validation set. It is valid after Split.Assigned has assigned
// the records.
func (h *Holdout) Size(set shard.Split) int64 {
	if set == shard.Test {
		return int64(h.sizes[partition.InTest])
	}
	return int64(h.sizes[partition.InValidation])
}

// Field returns the path of a job field such as data.test.group or data.validation.time, which selects the column to
// split by. key is the last element of the path, either "group" or "time".
func (h *Holdout) Field(key string) string {
	if h.Test.Group+h.Test.Time != "" {
		return "data.test." + key
	}
	return "data.validation." + key
}

// ColumnField returns the path of the job field that sets h.Column.
func (h *Holdout) ColumnField() string {
	if h.Test.Column != "" {
		return "data.test.column"
	}
	return "data.validation.column"
}

func holdoutOf(f Files) partition.Holdout {
	return partition.Holdout{Fraction: f.Fraction, Folds: f.Folds, Fold: f.Fold, Seed: f.Seed, Stratify: f.Stratify}
}

// Assigned returns a copy of s that records which split each record belongs to. If s has no Holdout, it returns s
// unchanged.
//
// The first call computes the assignment. To do so it calls the function add with the whole training file, from which
// nothing is held out. That function must add every record of the file to the plan.
func (s Split) Assigned(add func(plan *partition.Plan, all Split) error) (Split, error) {
	h := s.Holdout
	if h == nil {
		return s, nil
	}
	if h.roles == nil {
		plan := partition.Plan{Test: holdoutOf(h.Test), Validation: holdoutOf(h.Validation)}
		if h.ByContent {
			plan.Content, plan.EveryClass = h.newContent(), h.Unseen.EveryClass
		}
		if err := add(&plan, s.Whole()); err != nil {
			return s, err
		}
		roles, sizes := plan.Assign()
		if err := h.check(sizes, s.Files.Path); err != nil {
			return s, err
		}
		h.roles, h.sizes = roles, sizes
		if c := plan.Content; c != nil {
			below, gaps := c.Bound()
			h.Left = &shard.Unseen{Below: below, Gaps: gaps, Seed: c.Seed, Columns: h.Hashed, ByInputs: c.CoversSecondHashes(), Checksums: h.Checksums}
		}
	}
	s.Part.Roles, s.Part.Group = h.roles, ""
	return s, nil
}

// IsRestricted reports whether only some of the records may be held out, because a start model has seen the others.
func (h *Holdout) IsRestricted() bool { return h.ByContent && h.Unseen.Below > 0 && h.Unseen.Below < 1 }

// newContent returns the settings for drawing records by their content. A new bound refers to the seed of the set that
// is drawn first, because that set takes the lowest positions.
func (h *Holdout) newContent() *partition.Content {
	switch {
	case h.IsRestricted():
		return partition.NewContent(h.Unseen.Below, h.Unseen.Gaps, h.Unseen.Seed)
	case Drawn(h.Test):
		return partition.NewContent(1, nil, h.Test.Seed)
	}
	return partition.NewContent(1, nil, h.Validation.Seed)
}

// Whole returns a split with all records of the same file as s, except those that the settings "skip" and "take" leave
// out. No fraction, fold or group is held out of it.
func (s Split) Whole() Split {
	s.Part, s.Holdout, s.Seen = partition.Part{Skip: s.Part.Skip, Take: s.Part.Take}, nil, nil
	return s
}

// check returns an error if a split by group, by time or into folds leaves one of the sets empty. Package dataset
// reports empty sets that have other causes.
func (h *Holdout) check(sizes partition.Sizes, file string) error {
	empty := ""
	switch {
	case sizes == partition.Sizes{} && h.Time == "":
		return nil
	case sizes[partition.InTraining] == 0:
		empty = "training"
	case sizes[partition.InTest] == 0 && HeldOut(h.Test):
		empty = "the test set"
	case sizes[partition.InValidation] == 0 && HeldOut(h.Validation):
		empty = "the validation set"
	default:
		return nil
	}
	if h.IsRestricted() && sizes[partition.InTraining] > 0 {
		return &Error{Path: "data.unseen", File: file, Msg: fmt.Sprintf(
			"no records are left for %s, because the model in start.weights may already have been trained on nearly all of them. "+
				"Specify files with new records in data.test and data.validation. If the model has seen none of the records, use %s", empty, remedy.Set("data.unseen.below", 1))}
	}
	if h.Column != "" && h.Test.Folds == 0 {
		return &Error{Path: h.ColumnField(), File: file, Msg: fmt.Sprintf(
			"the split column %q assigns no labeled rows to %s; assign some in that column, or hold out a fraction instead", h.Column, empty)}
	}
	advice, key := "lower the fraction", "group"
	if h.Test.Folds > 0 {
		advice = "use fewer folds"
	}
	if h.Time != "" {
		key = "time"
	}
	if column := h.Group + h.Time; column != "" {
		return &Error{Path: h.Field(key), File: file, Msg: fmt.Sprintf(
			"column %q has too few distinct values, so no rows are left for %s; choose a column with more distinct values, or %s", column, empty, advice)}
	}
	if h.Test.Folds > 0 {
		return &Error{Path: "data.test.folds", File: file, Msg: fmt.Sprintf("fold %d of %d leaves no records for %s; %s", h.Test.Fold, h.Test.Folds, empty, advice)}
	}
	return nil
}
