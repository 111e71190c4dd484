// Package profile infers the types of the columns of a table, and finds columns that leak the
// target. dataset.Profile feeds it the rows of a file.
//
// A Profiler makes one pass, and its memory does not grow with the number of rows. For each column
// it keeps counts, the first 1024 distinct values, and a sketch of the number of distinct values;
// for the leak checks it keeps a sample of a few thousand rows. Equal rows give equal results.
//
// The first rule that holds gives the type of a column:
//
//	ignore    no name, no values, or one value
//	image     names of image files that exist
//	date      dates, also as 20240131; serial dates and Unix times if the name of the column says so
//	list      integers between commas, if values such as 1,3,25 show that 4,27 is not a decimal
//	number    numbers, with at most 5 % other values, or a third if these are a few markers; but row
//	          numbers are ignored, and those with leading zeros or the name of an id are codes, as below;
//	          times of day, durations and numbers with one unit, if there are more than 10 different ones
//	vector    JSON lists of numbers that all have one length
//	list      other JSON lists, or tags that recur between "|", ";" or ","
//	text      several words, in many different values
//	ignore    nearly all values differ
//	category  anything else
//
// Some of these are guesses: that Br01 is money, 45322 or 24-Jan a date, or [3, 7] a vector. One step tests them against the
// whole column, and goes on to the next rule if they are implausible. What stays ambiguous gets a warning.
// dataset.ReviewColumns then tests the columns against the target, on the training rows alone.
package profile

import (
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
)

// The types of columns, as data.columns of a job names them.
const (
	Number   = "number"
	Category = "category"
	Date     = "date"
	List     = "list"
	Vector   = "vector"
	Text     = "text"
	Image    = "image"
	Ignore   = "ignore"
)

// Task is the kind of prediction that a target asks for.
type Task string

// The tasks.
const (
	Binary     Task = "binary"
	Multiclass Task = "multiclass"
	Multilabel Task = "multilabel"
	Regression Task = "regression"
)

// Table describes a table and its columns.
type Table struct {
	File string `json:"file"`
	Rows int64  `json:"rows"`
	// Encoding, Separator and Header say how the file is written. JSON has no separator.
	Encoding  string `json:"encoding,omitempty"`
	Separator string `json:"separator,omitempty"`
	Header    bool   `json:"header"`
	// Decimal and Dates are the decimal separator and the order of day and month that were assumed
	// as nothing in the file tells, or "". A job must set them.
	Decimal string `json:"decimal,omitempty"`
	Dates   string `json:"dates,omitempty"`
	// Skipped counts the lines that are not among Rows, as dataset.Skipped.
	Skipped []core.Skipped `json:"skipped,omitempty"`
	// Columns are in the order of the file.
	Columns  []Column  `json:"columns"`
	Warnings []Warning `json:"warnings"`
}

// Column describes a column.
type Column struct {
	Name string `json:"name"`
	// Type is the inferred type, or the one that the job gives. Reason says why, in a few words.
	Type   string `json:"type"`
	Reason string `json:"reason"`
	// Finding names the reason for the inferred type, if other code reacts to it.
	Finding finding.Kind `json:"finding,omitempty"`
	// Task is set for a target, unless it cannot be predicted; a warning then says why.
	Task Task `json:"task,omitempty"`
	// Missing counts the rows without a value. Invalid of them have something that is not a number
	// or a date in a column of that type, such as InvalidExample; the job must coerce the column.
	Missing        int64  `json:"missing"`
	Invalid        int64  `json:"invalid,omitempty"`
	InvalidExample string `json:"invalid_example,omitempty"`
	// Markers are values such as "?" in a target of class numbers. They count as classes unless they are in missing_words.
	Markers []string `json:"markers,omitempty"`
	// LowClasses are the integers from -2 to 2 among the values of a target, or of a column whose lowest number is -1.
	LowClasses []string `json:"low_classes,omitempty"`
	// Distinct counts the different values, or the tags of a list. It is an estimate if Approximate.
	Distinct    int64 `json:"distinct"`
	Approximate bool  `json:"approximate,omitempty"`
	// HighCardinality marks a category or list with more than MaxOneHot values.
	HighCardinality bool `json:"high_cardinality,omitempty"`
	// Examples are the most frequent of the first 1024 distinct values, or of their tags; at most 10.
	Examples []Count `json:"examples,omitempty"`
	// Numbers is set for a column of numbers, First and Last for one of dates.
	Numbers *Numbers `json:"numbers,omitempty"`
	First   string   `json:"first,omitempty"`
	Last    string   `json:"last,omitempty"`
	// Zoned means that some dates have a time zone, or are Unix times.
	Zoned bool `json:"zoned,omitempty"`
	// Unit is that of numbers such as 407 kg. Times such as 18:53 are in seconds, and have the unit "h:mm" or "m:ss".
	Unit string `json:"unit,omitempty"`
	// Words is the mean number of words of a text.
	Words float64 `json:"words,omitempty"`
	// Length is the number of elements of a vector.
	Length int `json:"length,omitempty"`
	// Leak says how the column gives a target away, or is "". Its Type does not depend on it.
	Leak string `json:"leak,omitempty"`
}

// MaxOneHot is the number of categories or tags beyond which rare ones should share a feature.
const MaxOneHot = 100

// Numbers describes the numbers of a column.
type Numbers struct {
	Low       float64 `json:"low"`
	High      float64 `json:"high"`
	Mean      float64 `json:"mean"`
	Deviation float64 `json:"deviation"`
	Integers  bool    `json:"integers"`
}

// Count is the number of rows with a value.
type Count struct {
	Value string `json:"value"`
	Count int64  `json:"count"`
}

// Warning is something suspicious in a column, with a remedy.
type Warning struct {
	Column  string `json:"column"`
	Message string `json:"message"`
	// Kind names the cause, if other code reacts to it. Problem is the message without its remedy, if that may be replaced.
	Kind    finding.Kind `json:"kind,omitempty"`
	Problem string       `json:"problem,omitempty"`
}

// Column returns the column with a name, or nil.
func (t *Table) Column(name string) *Column {
	for i := range t.Columns {
		if t.Columns[i].Name == name {
			return &t.Columns[i]
		}
	}
	return nil
}

// Options returns the fields of a job's data section with which the table can be read, as YAML
// decodes them: columns, and as far as the table needs them header, separator, decimal, dates,
// coerce and max_categories. How missing values and numbers are encoded is left to the caller.
func (t *Table) Options() map[string]any {
	options, columns := map[string]any{}, map[string]any{}
	var coerce []any
	for _, c := range t.Columns {
		if c.Name != "" {
			columns[c.Name] = c.Type
		}
		if c.Invalid > 0 {
			coerce = append(coerce, c.Name)
			options["coerce"] = coerce
		}
		if c.HighCardinality && c.Task == "" {
			options["max_categories"] = MaxOneHot
		}
	}
	if options["columns"] = columns; !t.Header {
		options["header"] = false
	}
	if t.Separator != "" && t.Separator != "," {
		options["separator"] = t.Separator
	}
	if t.Decimal != "" {
		options["decimal"] = t.Decimal
	}
	if t.Dates != "" {
		options["dates"] = t.Dates
	}
	return options
}
