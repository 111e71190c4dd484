// Package tablefile reads the rows of tables from CSV, JSON, Parquet, Excel and NumPy files. A table may be a single
// file or a folder of parts. The package detects the file format, the CSV dialect, the header and the number format. It
// also recognizes missing values and selects the rows of a split. Encoding the values for a model is left to package
// tables.
//
// The reader consists of four layers, each of which uses only the layers before it:
//
//   - A stream yields the raw rows of one file.
//   - A file adds the dialect and the header.
//   - A Row reads the fields of the current row in the table's column order.
//   - Rows advances through all files and selects the rows of a split.
//
// Within a parsecache session, each file is parsed only once, into blocks of typed cells. Later passes read those
// blocks, and so do later jobs if there is a cache directory. Blocks contain all columns of all rows and depend only on
// the dialect, so they can be reused for any target, split and column encoding. They take 8 bytes per field, plus the
// text of every field that is not a short decimal number.
//
// "New records" are the unlabeled rows that a trained model is asked to predict. Each of them gets a prediction, so
// fewer of their rows are skipped than in training data.
package tablefile

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Options configures how a table is read. A field that has the same name as a field of dataset.CSV also has the same
// meaning.
type Options struct {
	Header, Quotes    bool
	Names             []string
	Separator         rune
	Encoding, Decimal string
	Sheet             string
	Missing           string
	MissingWords      []string
	HFFeatures        bool
	TextFiles         bool
	Totals            string
	Rules             rules.Version

	// Numeric reports whether a column holds numbers.
	Numeric func(column string) bool
	// Ignored, if not nil, reports whether the job ignores a column.
	Ignored func(column string) bool
	// Listed, if not nil, reports whether the job declares a type for a column.
	Listed func(column string) bool
	// Invalid, if not nil, reports whether a field should count as missing because it does not match its column's type.
	Invalid func(column, field string) bool
	// Optional, if not nil, decides which absent JSON keys are acceptable. It receives the wanted columns that the
	// records lack, and the paths of the keys that they have. It returns the columns to treat as missing, each with a
	// warning or "".
	Optional func(absent, keys []string) map[string]string
	// Targets lists the target columns. ClassTarget is the target by which splits are stratified.
	Targets     []string
	ClassTarget string
	// Labels lists the target columns in which the value -1 counts as missing.
	Labels []string
	// Trained holds the training table's fitted columns, and TrainedSeparator its field separator. Both are empty until
	// the training table has been fitted.
	Trained          []shard.Column
	TrainedSeparator string
	// Named lists the columns that the job or the command mentions in addition to the wanted columns. The table does
	// not have to contain them.
	Named []string
	// SoleColumns lists column names that can form a complete table by themselves. An Excel header that has only one of
	// these names, next to an unnamed index column, is then not mistaken for a title.
	SoleColumns []string
	// Unnest configures how a row that contains lists is expanded into several rows. The zero value disables expansion.
	Unnest Unnest

	Sniff        bool // Detect the header and the separator even if none of the wanted columns is found.
	UsualMissing bool // Numeric columns accept common markers such as "N/A" in addition to MissingWords.
	Unlabeled    bool // The rows are to be predicted, so the target columns may be absent.
	Series       bool // The rows are the points of a time series.
	Timed        bool // The rows of the time series have timestamps, so an empty row is not a gap.
	WholeObjects bool // Read each JSON object as one column, instead of making columns of its members.
	// HasSettings is true if the data format has the job fields data.totals, data.quotes and data.rules, so that
	// messages may suggest them.
	HasSettings bool
}

// predictsEachRow reports whether each row is an unlabeled record that gets its own prediction.
func (o *Options) predictsEachRow() bool { return o.Unlabeled && !o.Series }

// readsMembers reports whether the members of JSON objects may be columns.
func (o *Options) readsMembers() bool { return o.Rules.MembersAreColumns() && !o.WholeObjects }

// advice filters a piece of advice that recommends the job field data.totals, data.quotes or data.rules. It returns the
// advice unchanged if the job's data format has those fields, and "" otherwise.
func (o *Options) advice(text string) string {
	if !o.HasSettings {
		return ""
	}
	return text
}

// NoNumber reports whether field is a common marker for a missing number, such as "N/A". In a text or category column,
// the same field may be a real value.
func NoNumber(field string, v rules.Version) bool {
	return cell.MissingNumber(field) || field == cell.NullOfSQL && v.NullsOfSQL()
}

func (o *Options) noNumber(field string) bool { return NoNumber(field, o.Rules) }

func (o *Options) isTarget(name string) bool { return slices.Contains(o.Targets, name) }

// File identifies a table and selects the rows of one split from it.
type File struct {
	Field, Name string // the job field that refers to the table, such as "data.train", and the path that it contains
	Doing       string // label of the pass in progress reports, such as "fitting"
	Part        partition.Part
	Training    bool // This is the training file.
	Skips       bool // The job skips the file's first rows.
}
