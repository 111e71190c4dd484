package dataset

import (
	"runtime"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/source"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/store"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/timeseries"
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

func (s split) folder() source.Folder {
	return source.Folder{Field: s.path, Name: s.files.Path, Under: s.files.Under}
}

// env says where a format finds files and keeps tables.
type env struct {
	source.Dir
	store.Store
	threads int            // that decode images or tokenize
	decoded *decodedImages // of earlier preparations, or nil
}

// newEnv returns an environment without a cache.
func newEnv(root string, scope *pathscope.Scope) *env {
	return &env{Dir: source.Dir{Root: root, Scope: scope}, Store: store.Store{Limit: store.MemoryLimit}, threads: runtime.GOMAXPROCS(0)}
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
