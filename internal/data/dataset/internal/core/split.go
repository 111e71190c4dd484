package core

import (
	"runtime"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/imagecache"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/timeaxis"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Split describes a set of records to read: the files that contain them, and which records of those files are selected.
type Split struct {
	Path  string // the job field for error messages, such as "data.train"
	Files Files
	Part  partition.Part
	// Holdout is set only if the training file is divided into splits of exact size, and this split is one of them.
	Holdout *Holdout
	// Unlabelled is true for records that are read for prediction. Only their input columns are read, and the file need
	// not contain targets.
	Unlabelled bool
	// Keep lists the columns whose unparsed values are returned in Record.Kept.
	Keep []string
	// LocationsOnly allows a stream to leave out the content of the records.
	LocationsOnly bool
	// Fitted is true if the split is read from the training file, on which the preprocessing is fitted.
	Fitted bool
	// Refit is true if the job ends by training again on all records, including the held-out ones. See [Split.All].
	Refit bool
	// Seen, unless it is nil, receives the summary of the records as they are read.
	Seen   *Part
	Images int64 // the number of images in the split, for progress reports; 0 if unknown
	// Tails and Earlier apply to time series. Tails specifies which rows at the end of the training file are held out
	// for the test set and for the validation set. Earlier lists the splits whose files cover the time before this
	// split, oldest first. They are needed because an input window may reach back into them.
	Tails   [2]timeaxis.Tail
	Earlier []Split
	// Derived, unless it is nil, supplies computed rows that are read instead of the file's rows.
	Derived *tablefile.Derived
}

// All returns a split that includes the held-out records too, among them the held-out ends of time series.
func (s Split) All() Split {
	s.Tails, s.Refit = [2]timeaxis.Tail{}, false
	return s.Whole()
}

// Folder returns the split's path as a folder to walk.
func (s Split) Folder() datafile.Folder {
	return datafile.Folder{Field: s.Path, Name: s.Files.Path, Under: s.Files.Under}
}

// Env is the environment in which a format reads data. Dir resolves file names, and Store holds the encoded tables.
type Env struct {
	datafile.Dir
	recordstore.Store
	Threads int                // the number of threads that decode images or tokenize text
	Decoded *imagecache.Images // images that an earlier run has already decoded, or nil
	// Preshuffles reports whether the shards of a split will be preshuffled. It is set only while a dataset is being
	// prepared into a cache. A format may then write the shards itself; see Table.Kept.
	Preshuffles func(*shard.Manifest) bool
}

// NewEnv returns an environment without a cache.
func NewEnv(root string, scope *pathscope.Scope) *Env {
	return &Env{Dir: datafile.Dir{Root: root, Scope: scope}, Store: recordstore.Store{Limit: recordstore.MemoryLimit}, Threads: runtime.GOMAXPROCS(0)}
}

// Tail reports which held-out end of a time series the split selects, as an index into s.Tails: 0 for the test set, 1
// for the validation set, and -1 if the split is not held out. It also returns the job field that describes the split.
func (s Split) Tail() (which int, field string) {
	switch {
	case s.Part.Test:
		return 0, s.Tails[0].Field
	case s.Part.Validation.Only:
		return 1, s.Tails[1].Field
	}
	return -1, s.Path
}
