package dataset

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// The versions of the rules by which records are held out at random. By the first, each record is
// drawn independently, so that the size of a split varies, and fractions of groups count groups.
const (
	firstSplitter = 1
	exactSplitter = 2
)

func splitterField() nn.Field {
	return nn.Field{Name: "splitter", Type: nn.TypeInteger, Default: exactSplitter, Min: bound(firstSplitter), Max: bound(exactSplitter),
		Summary: "version of the random split; 1 draws each record independently, so that a fraction is approximate"}
}

// holdout is a split of exact size. The splits of a training file share it, so that it is drawn once.
type holdout struct {
	test, validation Files
	group, time      string               // the column that the split goes by, if any
	roles            partition.Assignment // nil before it is drawn
	sizes            partition.Sizes
}

// size returns the number of records in the test or the validation set, once it is drawn.
func (h *holdout) size(set shard.Split) int64 {
	if set == shard.Test {
		return int64(h.sizes[partition.InTest])
	}
	return int64(h.sizes[partition.InValidation])
}

// field returns the path of the field group or time in the job.
func (h *holdout) field(key string) string {
	if h.test.Group+h.test.Time != "" {
		return "data.test." + key
	}
	return "data.validation." + key
}

func holdoutOf(f Files) partition.Holdout {
	return partition.Holdout{Fraction: f.Fraction, Folds: f.Folds, Fold: f.Fold, Seed: f.Seed, Stratify: f.Stratify}
}

// assigned returns the split with the roles of its records, if it is one of exact size. add must add
// the records of all, which is the training file with nothing held out.
func (s split) assigned(add func(plan *partition.Plan, all split) error) (split, error) {
	h := s.holdout
	if h == nil {
		return s, nil
	}
	if h.roles == nil {
		plan := partition.Plan{Test: holdoutOf(h.test), Validation: holdoutOf(h.validation)}
		if err := add(&plan, s.whole()); err != nil {
			return s, err
		}
		roles, sizes := plan.Assign()
		if err := h.check(sizes, s.files.Path); err != nil {
			return s, err
		}
		h.roles, h.sizes = roles, sizes
	}
	s.part.Roles, s.part.Group = h.roles, ""
	return s, nil
}

// whole returns the records that skip and take leave of a split's file.
func (s split) whole() split {
	s.part, s.holdout, s.seen = partition.Part{Skip: s.part.Skip, Take: s.part.Take}, nil, nil
	return s
}

// check refuses a split by group or time, or a fold, that leaves a set empty. seal reports other cases.
func (h *holdout) check(sizes partition.Sizes, file string) error {
	empty := ""
	switch {
	case sizes == partition.Sizes{} && h.time == "":
		return nil
	case sizes[partition.InTraining] == 0:
		empty = "training"
	case sizes[partition.InTest] == 0 && heldOut(h.test):
		empty = "the test set"
	case sizes[partition.InValidation] == 0 && heldOut(h.validation):
		empty = "the validation set"
	default:
		return nil
	}
	remedy, key := "lower the fraction", "group"
	if h.test.Folds > 0 {
		remedy = "use fewer folds"
	}
	if h.time != "" {
		key = "time"
	}
	if column := h.group + h.time; column != "" {
		return &Error{Path: h.field(key), File: file, Msg: fmt.Sprintf(
			"column %q has too few values, which leaves none for %s; name a column with more values, or %s", column, empty, remedy)}
	}
	if h.test.Folds > 0 {
		return &Error{Path: "data.test.folds", File: file, Msg: fmt.Sprintf("fold %d of %d leaves no records for %s; %s", h.test.Fold, h.test.Folds, empty, remedy)}
	}
	return nil
}
