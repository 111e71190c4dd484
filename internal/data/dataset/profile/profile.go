// Package profile infers the types of a table's columns, and finds columns that leak the target. dataset.Profile feeds
// it the rows of a file.
//
// A Profiler makes one pass over the rows, and its memory does not grow with their number. For each column it keeps
// counts, the first 1024 distinct values, and a sketch that estimates the number of distinct values. For the leak
// checks it keeps a sample of a few thousand rows. The same rows always give the same result.
//
// A column gets the type of the first rule that matches:
//
//	ignore    The column has no name, no values, or only one value.
//	image     The values are names of image files that exist.
//	date      The values are dates, which may be written like 20240131. Serial dates and Unix
//	          times count too, if the column's name suggests a date.
//	list      The values are integers separated by commas, and values such as 1,3,25 show
//	          that 4,27 is not a decimal.
//	number    The values are numbers. Up to 5% may be other values, or a third if those are a
//	          few markers. Times of day, durations and numbers with one unit count too, if there
//	          are more than 10 distinct ones. However, row numbers are ignored. Numbers with
//	          leading zeros or in a column named like an id are codes, for which the last two
//	          rules apply.
//	vector    The values are JSON lists of numbers that all have the same length.
//	list      The values are other JSON lists, or recurring tags separated by "|", ";" or ",".
//	text      The values have several words, and there are many distinct values.
//	ignore    Nearly all values are distinct.
//	category  Anything else.
//
// Some of these rules are guesses, for example that Br01 is money, that 45322 or 24-Jan is a date, or that [3, 7] is a
// vector. Each guess is tested against the whole column, and the next rule is tried if it is implausible. A column that
// remains ambiguous gets a warning. Afterwards, dataset.ReviewInputs tests the columns against the target, using only
// the training rows.
package profile

import (
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
)

// These are the column types, spelled as in a job's data.columns.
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

// Task is the kind of prediction problem that a target column implies.
type Task string

// These are the values of Task.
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
	// Encoding, Separator and Header describe the file's dialect. Separator is empty for JSON.
	Encoding  string `json:"encoding,omitempty"`
	Separator string `json:"separator,omitempty"`
	Header    bool   `json:"header"`
	// Decimal is the decimal separator, and Dates is the order of day and month. Each is set only if it had to be
	// assumed because the file is ambiguous. A job must then set it explicitly.
	Decimal string `json:"decimal,omitempty"`
	Dates   string `json:"dates,omitempty"`
	// Skipped counts the lines that were skipped and are not included in Rows. Its element type is dataset.Skipped.
	Skipped []core.Skipped `json:"skipped,omitempty"`
	// Columns are in the order of the file.
	Columns  []Column  `json:"columns"`
	Warnings []Warning `json:"warnings"`
}

// Column holds the inferred type and the statistics of one column.
type Column struct {
	Name string `json:"name"`
	// Type is the inferred type, or the type that the job sets. Reason explains it in a few words.
	Type   string `json:"type"`
	Reason string `json:"reason"`
	// Finding identifies the reason for the inferred type. It is set only for reasons that other code handles.
	Finding finding.Kind `json:"finding,omitempty"`
	// Task is set for a target column. If the target cannot be predicted, Task is empty and a warning explains why.
	Task Task `json:"task,omitempty"`
	// Missing is the number of rows without a usable value. In a column of numbers or dates, Invalid is how many of
	// those rows contain something that cannot be parsed, such as InvalidExample. If there are any, the job must list
	// the column in data.coerce.
	Missing        int64  `json:"missing"`
	Invalid        int64  `json:"invalid,omitempty"`
	InvalidExample string `json:"invalid_example,omitempty"`
	// Markers lists values such as "?" that occur in a target of class numbers. They are treated as classes unless the
	// job lists them in missing_words.
	Markers []string `json:"markers,omitempty"`
	// LowClasses lists the integers from -2 to 2 that occur in the column. They help to decide whether -1 means "no
	// label". It is set for a target, and for a column whose minimum is -1.
	LowClasses []string `json:"low_classes,omitempty"`
	// Distinct is the number of distinct values, or of distinct tags in a list column. If Approximate is true, it is an
	// estimate.
	Distinct    int64 `json:"distinct"`
	Approximate bool  `json:"approximate,omitempty"`
	// HighCardinality marks a category or list with more than MaxOneHot values.
	HighCardinality bool `json:"high_cardinality,omitempty"`
	// Examples lists up to 10 of the most frequent values, or tags of a list. Only the first 1024 distinct values are
	// considered.
	Examples []Count `json:"examples,omitempty"`
	// Numbers holds the statistics of a numeric column. First and Last are the earliest and the latest date of a date
	// column.
	Numbers *Numbers `json:"numbers,omitempty"`
	First   string   `json:"first,omitempty"`
	Last    string   `json:"last,omitempty"`
	// Zoned means that some dates have a time zone, or are Unix times.
	Zoned bool `json:"zoned,omitempty"`
	// Unit is the unit of quantities such as 407 kg. Times such as 18:53 are converted to seconds, and have the unit
	// "h:mm" or "m:ss".
	Unit string `json:"unit,omitempty"`
	// Words is the mean number of words of a text. LeadingWords counts only those in the first 512 bytes of each text.
	// The defaults of automatic jobs were tuned with that count, and depend on it.
	Words        float64 `json:"words,omitempty"`
	LeadingWords float64 `json:"leading_words,omitempty"`
	// Length is the number of elements of a vector.
	Length int `json:"length,omitempty"`
	// Leak describes how the column reveals a target, and is empty if it does not. It has no effect on Type.
	Leak string `json:"leak,omitempty"`
}

// MaxOneHot is the largest number of categories or tags that should each get their own one-hot feature. Beyond it, the
// rare ones should share a feature.
const MaxOneHot = 100

// Numbers describes the numbers of a column.
type Numbers struct {
	Low       float64 `json:"low"`
	High      float64 `json:"high"`
	Mean      float64 `json:"mean"`
	Deviation float64 `json:"deviation"`
	Integers  bool    `json:"integers"`
}

// Count is a value together with the number of rows that have it.
type Count struct {
	Value string `json:"value"`
	Count int64  `json:"count"`
}

// Warning describes something suspicious in a column, and suggests a fix.
type Warning struct {
	Column  string `json:"column"`
	Message string `json:"message"`
	// Kind identifies the cause, and is set only for causes that other code handles. Problem is Message without the
	// suggested fix. It is set if a caller may substitute another fix.
	Kind    finding.Kind `json:"kind,omitempty"`
	Problem string       `json:"problem,omitempty"`
}

// Column returns the column with the given name, or nil if there is none.
func (t *Table) Column(name string) *Column {
	for i := range t.Columns {
		if t.Columns[i].Name == name {
			return &t.Columns[i]
		}
	}
	return nil
}

// Options returns the settings for a job's data section that are needed to read the table, in the form that a YAML
// decoder produces. It always includes columns. It includes header, separator, decimal, dates, coerce and
// max_categories if the table needs them. The caller decides how to encode missing values and numbers.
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
	options["columns"] = columns
	if !t.Header {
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
