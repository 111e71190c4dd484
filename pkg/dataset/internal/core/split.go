package core

import (
	"runtime"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/imagecache"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/timeaxis"
)

// Split is one set of records: where they are and which of them count.
type Split struct {
	Path  string // the field of the job, for errors: "data.train"
	Files Files
	Part  partition.Part
	// Holdout is nil unless the split is a part of exact size of the training file.
	Holdout *Holdout
	// Unlabelled records are to be predicted: of their columns only the inputs are
	// read, and targets need not be there.
	Unlabelled bool
	// Keep names columns whose fields come along with each record.
	Keep []string
	// Fitted says that the fit is of the same file.
	Fitted bool
	// Refit says that the job also trains on All.
	Refit bool
	// Seen gets a description of what is read, or is nil.
	Seen   *Part
	Images int64 // the number of its images, for progress reports; 0 if unknown
	// Of a series: what the test and the validation set hold out of the training file, and the other
	// files, oldest first, into which windows may reach back.
	Tails   [2]timeaxis.Tail
	Earlier []Split
	// Derived, unless it is nil, has the rows that are read in place of those of the file.
	Derived *tablefile.Derived
}

// All returns the split with nothing held out of its files.
func (s Split) All() Split {
	s.Tails, s.Refit = [2]timeaxis.Tail{}, false
	return s.Whole()
}

// Folder returns the folder of images that the split names.
func (s Split) Folder() datafile.Folder {
	return datafile.Folder{Field: s.Path, Name: s.Files.Path, Under: s.Files.Under}
}

// Env says where a format finds files and keeps tables.
type Env struct {
	datafile.Dir
	recordstore.Store
	Threads int                // that decode images or tokenize
	Decoded *imagecache.Images // of earlier preparations, or nil
}

// NewEnv returns an environment without a cache.
func NewEnv(root string, scope *pathscope.Scope) *Env {
	return &Env{Dir: datafile.Dir{Root: root, Scope: scope}, Store: recordstore.Store{Limit: recordstore.MemoryLimit}, Threads: runtime.GOMAXPROCS(0)}
}

// Tail returns which of its tails a split is, or -1, and the field of the job that describes the split.
func (s Split) Tail() (which int, field string) {
	switch {
	case s.Part.Test:
		return 0, s.Tails[0].Field
	case s.Part.Validation.Only:
		return 1, s.Tails[1].Field
	}
	return -1, s.Path
}
