package dataset

import (
	"cmp"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/timeaxis"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// validation returns the validation split of a spec; ok is false if it has none.
func (s *Spec) validation() (v core.Split, ok bool) {
	f := s.Validation
	if f.IsZero() {
		return v, false
	}
	if !core.HeldOut(f) {
		return core.Split{Path: "data.validation", Files: f, Part: partition.Part{Skip: f.Skip, Take: f.Take}, Fitted: f.Path == s.Train.Path,
			Earlier: s.sets()[:1]}, true
	}
	v, _, _ = s.splits()
	v.Part.Validation.Only = true
	return v, true
}

// splits returns the training and the test split of a spec; ok is false without a
// test split.
func (s *Spec) splits() (train, test core.Split, ok bool) {
	train = core.Split{Path: "data.train", Files: s.Train, Part: partition.Part{Skip: s.Train.Skip, Take: s.Train.Take}, Fitted: true, Refit: s.Refit}
	train.Part.Group = s.Group()
	train.Part.Validation = partition.Validation{Fraction: s.Validation.Fraction, Seed: s.Validation.Seed}
	if s.splitter() >= core.ExactSplitter {
		train.Holdout = s.holdout()
		train.Holdout.ByContent = s.DrawsByContent()
	}
	train.Tails = [2]timeaxis.Tail{tailOf(s.Test, "data.test"), tailOf(s.Validation, "data.validation")}
	if s.Test.IsZero() {
		return train, test, false
	}
	// The test split either has files of its own, or is held out from the training file. In the second case, both
	// splits read that file and select different records.
	if !core.HeldOut(s.Test) {
		test = core.Split{Path: "data.test", Files: s.Test, Part: partition.Part{Skip: s.Test.Skip, Take: s.Test.Take}, Fitted: s.Test.Path == s.Train.Path}
		test.Earlier = slices.DeleteFunc(s.sets(), func(e core.Split) bool { return e.Path == test.Path || e.Files.Path == "" })
		return train, test, true
	}
	train.Part.Fraction, train.Part.Seed, train.Part.Stratify = s.Test.Fraction, s.Test.Seed, s.Test.Stratify
	test = train
	test.Part.Test, test.Part.Validation = true, partition.Validation{}
	return train, test, true
}

// splitOf returns the dataset split that the manifest m describes. It uses the version of the random split algorithm
// that is recorded in m, so that the same records are selected again.
func (s Spec) splitOf(m *shard.Manifest) (core.Split, error) {
	s.Splitter = max(m.Fit.Splitter, core.FirstSplitter)
	train, test, hasTest := s.splits()
	switch {
	case m.Split == shard.Validation:
		v, ok := s.validation()
		if !ok {
			return v, errors.New("dataset: cannot read the validation set, because the job does not define one in data.validation")
		}
		return v, nil
	case m.Split == shard.All:
		return train.All(), nil
	case m.Split != shard.Test:
		return train, nil
	case !hasTest:
		return test, errors.New("dataset: cannot read the test set, because the job does not define one in data.test")
	}
	return test, nil
}

// env returns the environment for reading the spec's files below root.
func (s *Spec) env(root string) *core.Env {
	e := core.NewEnv(root, s.Scope)
	e.Threads, e.Spill, e.Parsed = s.Decoding.threads(), s.Decoding.spill(), s.Decoding.dir()
	return e
}

// tailOf describes the rows that a split holds out at the end of each time series.
func tailOf(f Files, field string) timeaxis.Tail {
	return timeaxis.Tail{Field: field, Fraction: f.Fraction, Last: f.Last, From: f.From}
}

// splitter returns the version of the random split algorithm, to be recorded in shard.Fit.Splitter. It is 0 unless the
// spec holds out a split of exact size.
func (s *Spec) splitter() int {
	choose, given := s.hooks().Splitter, core.ExactSplitter
	if choose == nil || !core.HeldOut(s.Test) && !core.HeldOut(s.Validation) {
		return 0
	}
	if s.Splitter == core.FirstSplitter {
		given = core.FirstSplitter
	}
	if version := choose(s.Train.Path, given); version == 0 || version == core.FirstSplitter && !s.needsExactSplit() {
		return 0
	}
	if s.Splitter == ContentSplitter && s.Test.Fraction+s.Validation.Fraction > 0 && s.Test.Folds == 0 && s.holdout().Time == "" {
		return ContentSplitter
	}
	return core.ExactSplitter
}

// ContentSplitter is the value of Spec.Splitter that draws held-out records by their content.
const ContentSplitter = core.ContentSplitter

// DrawsByContent reports whether the spec draws its held-out records by their content.
func (s *Spec) DrawsByContent() bool { return s.splitter() == ContentSplitter }

// MayDrawByContent reports whether the spec would draw records by their content if it had ContentSplitter.
func (s Spec) MayDrawByContent() bool {
	s.Splitter = ContentSplitter
	return Has(s.Format, "unseen") && s.DrawsByContent()
}

// Group returns the column whose groups stay in one split, or "".
func (s *Spec) Group() string { return cmp.Or(s.Test.Group, s.Validation.Group) }

// needsExactSplit reports whether the spec requests a kind of split that the first version of the random split
// algorithm (core.FirstSplitter) does not support.
func (s *Spec) needsExactSplit() bool {
	if h := s.holdout(); h.Column+h.Copies != "" || h.Group != "" && s.Test.Stratify || len(s.AppendedAt()) > 0 {
		return true
	}
	numeric := s.hooks().NumericStrata
	return s.Test.Folds > 0 || s.Test.Time+s.Validation.Time != "" || s.Validation.Stratify || s.Test.Stratify && numeric != nil && numeric()
}

func (s *Spec) holdout() *core.Holdout {
	return &core.Holdout{Test: s.Test, Validation: s.Validation, Unseen: s.Unseen, Group: s.Group(), Time: cmp.Or(s.Test.Time, s.Validation.Time),
		Column: cmp.Or(s.Test.Column, s.Validation.Column), Copies: cmp.Or(s.Test.Copies, s.Validation.Copies)}
}
