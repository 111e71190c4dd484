package dataset

import (
	"cmp"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/timeseries"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// validation returns the validation split of a spec; ok is false if it has none.
func (s *Spec) validation() (v split, ok bool) {
	f := s.Validation
	if f.IsZero() {
		return v, false
	}
	if !heldOut(f) {
		return split{path: "data.validation", files: f, part: partition.Part{Skip: f.Skip, Take: f.Take}, fitted: f.Path == s.Train.Path,
			earlier: s.sets()[:1]}, true
	}
	v, _, _ = s.splits()
	v.part.Validation.Only = true
	return v, true
}

// splits returns the training and the test split of a spec; ok is false without a
// test split.
func (s *Spec) splits() (train, test split, ok bool) {
	train = split{path: "data.train", files: s.Train, part: partition.Part{Skip: s.Train.Skip, Take: s.Train.Take}, fitted: true}
	train.part.Group = cmp.Or(s.Test.Group, s.Validation.Group)
	train.part.Validation = partition.Validation{Fraction: s.Validation.Fraction, Seed: s.Validation.Seed}
	if s.splitter() == exactSplitter {
		train.holdout = s.holdout()
	}
	train.tails = [2]timeseries.Tail{tailOf(s.Test, "data.test"), tailOf(s.Validation, "data.validation")}
	if s.Test.IsZero() {
		return train, test, false
	}
	if !heldOut(s.Test) {
		test = split{path: "data.test", files: s.Test, part: partition.Part{Skip: s.Test.Skip, Take: s.Test.Take}, fitted: s.Test.Path == s.Train.Path}
		test.earlier = slices.DeleteFunc(s.sets(), func(e split) bool { return e.path == test.path || e.files.Path == "" })
		return train, test, true
	}
	train.part.Fraction, train.part.Seed, train.part.Stratify = s.Test.Fraction, s.Test.Seed, s.Test.Stratify
	test = train
	test.part.Test, test.part.Validation = true, partition.Validation{}
	return train, test, true
}

// splitOf returns the split that a manifest is of, by the splitter that made it.
func (s Spec) splitOf(m *shard.Manifest) (split, error) {
	s.Splitter = max(m.Fit.Splitter, firstSplitter)
	train, test, hasTest := s.splits()
	switch {
	case m.Split == shard.Validation:
		v, ok := s.validation()
		if !ok {
			return v, errors.New("dataset: the manifest is of a validation set, but the job names none")
		}
		return v, nil
	case m.Split != shard.Test:
		return train, nil
	case !hasTest:
		return test, errors.New("dataset: the manifest is of a test set, but the job names none")
	}
	return test, nil
}

// env returns the environment for reading the spec's files below root.
func (s *Spec) env(root string) *env {
	e := newEnv(root, s.Scope)
	e.threads, e.Spill, e.Parsed = s.Decoding.threads(), s.Decoding.spill(), s.Decoding.dir()
	return e
}

// tailOf returns the rows that a split holds out of each series.
func tailOf(f Files, field string) timeseries.Tail {
	return timeseries.Tail{Field: field, Fraction: f.Fraction, Last: f.Last, From: f.From}
}

// splitter returns the value of shard.Fit.Splitter for the spec: 0 unless it has a split of exact size.
func (s *Spec) splitter() int {
	first := s.Splitter == firstSplitter
	switch o := s.Options.(type) {
	case *CSV:
	case *Images:
		first = first || o.Decoder == firstDecoder
	case *Language:
		if !IsJSONLines(s.Train.Path) {
			return 0
		}
	default:
		return 0
	}
	if !heldOut(s.Test) && !heldOut(s.Validation) || first && !s.needsExactSplit() {
		return 0
	}
	return exactSplitter
}

// needsExactSplit reports whether the spec asks for a split that the first splitter lacks.
func (s *Spec) needsExactSplit() bool {
	o, table := s.Options.(*CSV)
	return s.Test.Folds > 0 || s.Test.Time+s.Validation.Time != "" || s.Validation.Stratify ||
		table && s.Test.Stratify && columnType(o, classTarget(o)) != colCategory
}

func (s *Spec) holdout() *holdout {
	return &holdout{test: s.Test, validation: s.Validation, group: cmp.Or(s.Test.Group, s.Validation.Group), time: cmp.Or(s.Test.Time, s.Validation.Time)}
}
