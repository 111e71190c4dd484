package dataset

import (
	"cmp"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/source"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/store"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/timeseries"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// split is one set of records: where they are and which of them count.
type split struct {
	path  string // the field of the job, for errors: "data.train"
	files Files
	part  partition.Part
	// holdout is nil unless the split is a part of exact size of the training file.
	holdout *holdout
	// unlabelled records are to be predicted: of their columns only the inputs are
	// read, and targets need not be there.
	unlabelled bool
	// keep names columns whose fields come along with each record.
	keep []string
	// fitted says that the fit is of the same file.
	fitted bool
	// seen gets a description of what is read, or is nil.
	seen   *Part
	images int64 // the number of its images, for progress reports; 0 if unknown
	// Of a series: what the test and the validation set hold out of the training file, and the other
	// files, oldest first, into which windows may reach back.
	tails   [2]timeseries.Tail
	earlier []split
}

// tail returns the rows that a split holds out of each series.
func (f Files) tail(field string) timeseries.Tail {
	return timeseries.Tail{Field: field, Fraction: f.Fraction, Last: f.Last, From: f.From}
}

// validation returns the validation split of a spec; ok is false if it has none.
func (s *Spec) validation() (v split, ok bool) {
	f := s.Validation
	if f.IsZero() {
		return v, false
	}
	if !f.heldOut() {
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
	train.tails = [2]timeseries.Tail{s.Test.tail("data.test"), s.Validation.tail("data.validation")}
	if s.Test.IsZero() {
		return train, test, false
	}
	if !s.Test.heldOut() {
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

func (s split) folder() source.Folder {
	return source.Folder{Field: s.path, Name: s.files.Path, Under: s.files.Under}
}

// env says where a format finds files and keeps tables.
type env struct {
	source.Dir
	store.Store
	decoding Decoding
	decoded  *decodedImages // of earlier preparations, or nil
}

func newEnv(root string, scope *pathscope.Scope) *env {
	return &env{Dir: source.Dir{Root: root, Scope: scope}, Store: store.Store{Limit: store.MemoryLimit}}
}

// env returns the environment for reading the spec's files below root.
func (s *Spec) env(root string) *env {
	e := newEnv(root, s.Scope)
	e.decoding, e.Spill, e.Parsed = s.Decoding, s.Decoding.spill(), s.Decoding.dir()
	return e
}

// table is all records of a split, with what was noted while they were read.
type table struct {
	*store.Table
	names    []string           // of the files of new records that have one each, or nil
	first    int64              // the number of the first record in its file
	naive    map[string]float64 // as shard.Manifest.Naive
	warnings []Warning          // of the records, bounded by a WarningLog
}

// tail returns which of its tails a split is, or -1, and the field of the job that describes the split.
func (s split) tail() (which int, field string) {
	switch {
	case s.part.Test:
		return 0, s.tails[0].Field
	case s.part.Validation.Only:
		return 1, s.tails[1].Field
	}
	return -1, s.path
}
