package core

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// The versions of the rules by which records are held out at random. By the first, each record is
// drawn independently, so that the size of a split varies, and fractions of groups count groups.
const (
	FirstSplitter = 1
	ExactSplitter = 2
)

// SplitterField returns the field that chooses the version of the random split.
func SplitterField() nn.Field {
	return nn.Field{Name: "splitter", Type: nn.TypeInteger, Default: ExactSplitter, Min: Bound(FirstSplitter), Max: Bound(ExactSplitter),
		Summary: "version of the random split; 1 draws each record independently, so that a fraction is approximate"}
}

// Holdout is a split of exact size. The splits of a training file share it, so that it is drawn once.
type Holdout struct {
	Test, Validation Files
	Group, Time      string               // the column that the split goes by, if any
	roles            partition.Assignment // nil before it is drawn
	sizes            partition.Sizes
}

// Size returns the number of records in the test or the validation set, once it is drawn.
func (h *Holdout) Size(set shard.Split) int64 {
	if set == shard.Test {
		return int64(h.sizes[partition.InTest])
	}
	return int64(h.sizes[partition.InValidation])
}

// Field returns the path of the field group or time in the job.
func (h *Holdout) Field(key string) string {
	if h.Test.Group+h.Test.Time != "" {
		return "data.test." + key
	}
	return "data.validation." + key
}

func holdoutOf(f Files) partition.Holdout {
	return partition.Holdout{Fraction: f.Fraction, Folds: f.Folds, Fold: f.Fold, Seed: f.Seed, Stratify: f.Stratify}
}

// Assigned returns the split with the roles of its records, if it is one of exact size. add must add
// the records of all, which is the training file with nothing held out.
func (s Split) Assigned(add func(plan *partition.Plan, all Split) error) (Split, error) {
	h := s.Holdout
	if h == nil {
		return s, nil
	}
	if h.roles == nil {
		plan := partition.Plan{Test: holdoutOf(h.Test), Validation: holdoutOf(h.Validation)}
		if err := add(&plan, s.Whole()); err != nil {
			return s, err
		}
		roles, sizes := plan.Assign()
		if err := h.check(sizes, s.Files.Path); err != nil {
			return s, err
		}
		h.roles, h.sizes = roles, sizes
	}
	s.Part.Roles, s.Part.Group = h.roles, ""
	return s, nil
}

// Whole returns the records that skip and take leave of a split's file.
func (s Split) Whole() Split {
	s.Part, s.Holdout, s.Seen = partition.Part{Skip: s.Part.Skip, Take: s.Part.Take}, nil, nil
	return s
}

// check refuses a split by group or time, or a fold, that leaves a set empty. Package dataset reports other cases.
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
	remedy, key := "lower the fraction", "group"
	if h.Test.Folds > 0 {
		remedy = "use fewer folds"
	}
	if h.Time != "" {
		key = "time"
	}
	if column := h.Group + h.Time; column != "" {
		return &Error{Path: h.Field(key), File: file, Msg: fmt.Sprintf(
			"column %q has too few values, which leaves none for %s; name a column with more values, or %s", column, empty, remedy)}
	}
	if h.Test.Folds > 0 {
		return &Error{Path: "data.test.folds", File: file, Msg: fmt.Sprintf("fold %d of %d leaves no records for %s; %s", h.Test.Fold, h.Test.Folds, empty, remedy)}
	}
	return nil
}
