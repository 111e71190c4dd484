package core

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/imagecache"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Hooks lets a format customize the steps that package dataset performs for all formats. Every field is optional.
type Hooks struct {
	// The following hooks locate and read files.

	// NamedFiles returns the paths of further files that the records of a split refer to, such as the images listed in
	// a table.
	NamedFiles func(ctx context.Context, e *Env, s Split) ([]string, error)
	// Parts returns the paths of a split's archives, Parquet files or text files, if the split is a folder of such files
	// or a glob pattern that matches them.
	Parts func(ctx context.Context, e *Env, s Split) ([]string, error)
	// Ignored returns a filter that reports whether a file in a folder of records should be skipped. If Ignored is nil,
	// a folder or glob pattern is assumed to hold the files of a table or a text.
	Ignored func(under string) func(name string) bool
	// ClassFolders is true if the format takes its class names from folder names.
	ClassFolders bool
	// NewRecords returns the Files from which to read records for prediction, given their path. If it is nil, the path
	// is used as Files.Path.
	NewRecords func(path string) Files
	// OpenDecoded opens the cache of decoded images. key identifies the data files that the images come from.
	OpenDecoded func(ctx context.Context, dir datacache.Dir, key ...any) *imagecache.Images
	// Stream is used instead of Reader.Each to iterate over a split that dataset.Build has already read.
	Stream func(ctx context.Context, e *Env, s Split, m *shard.Manifest, f func(*Record) error) error
	// ShardBytes estimates the encoded size of the data from the number and the total size of the data files. The
	// estimate should err on the low side.
	ShardBytes func(files, bytes int64) int64

	// PixelFields is the prefix of the job fields that control how 16-bit images are read, such as "data.image.".
	// BitDepth and BlackLevel are the values of those fields, or 0 if they are not set.
	PixelFields          string
	BitDepth, BlackLevel int
	// BlackBackground is true if transparent areas of images are filled with black instead of white.
	BlackBackground bool

	// The following hooks control how records are held out.

	// Splitter returns the version of the random split algorithm to use. Its arguments are the name of the training
	// file and the version that the job requests. If the hook is nil or returns 0, no records are drawn at random.
	Splitter func(train string, given int) int
	// Groups is true if the format can split records by a group column.
	Groups bool
	// NumericStrata reports whether a stratified split would stratify by a numeric target. The first version of the
	// random split algorithm (FirstSplitter) does not support that.
	NumericStrata func() bool

	// The following hooks support pretrained tokenizers.

	// Tokenizers lists the pretrained tokenizers that the options refer to.
	Tokenizers []Tokenizer
	// Prompt returns the text to prepend to every input of tokenizer t. If the hook is nil, the tokenizer's own prompt
	// is used.
	Prompt func(t shard.Tokenizer) string
	// WithoutTokenizers returns a copy of the options with the pretrained tokenizers removed.
	WithoutTokenizers func() Options

	// The following hooks read data for a model that is already trained.

	// Rules is the value of data.rules, the version of the parsing rules, or 0 if the options do not set it. WithRules
	// returns a copy of the options with another version. It is nil if the format's rules are not versioned.
	Rules     int
	WithRules func(version int) Options
	// As returns a copy of the options that reads data in the same way as the release that fitted the given
	// preprocessing.
	As func(fit shard.Fit) Options
	// Given sets m.Input and m.Fit from the options alone, without reading training data. The tokenizers in m are
	// already loaded. For a table, columns lists the input columns.
	Given func(m *shard.Manifest, columns []string) error

	// The following hooks adapt the preprocessing when a job continues from the weights of an earlier model.

	// MaxVocabulary returns the size up to which the earlier vocabulary may grow with new tokens. If the hook is nil,
	// no tokens are added.
	MaxVocabulary func() int
	// FixedScales is true if the options determine how inputs are scaled. The scaling of the earlier model is then not
	// copied.
	FixedScales bool
	// Continue copies into m any format-specific preprocessing that the weights of the earlier model depend on, or
	// returns an error if the data is incompatible. old is that model's manifest. The hook runs after the inputs have
	// been adapted and before the targets are.
	Continue func(m, old *shard.Manifest) error
	// Positive is the positive class of a binary target, which must remain the last class. It may be empty.
	Positive string
	// LayOut recomputes the shapes and the stored columns of m after m.Fit has changed.
	LayOut func(m *shard.Manifest) error
}

// Changed returns a modified copy of a format's options. It makes the copy and passes it to the given function to
// modify.
func Changed[T any](options *T, change func(*T)) *T {
	c := *options
	change(&c)
	return &c
}
