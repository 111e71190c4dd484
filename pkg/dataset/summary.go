package dataset

import (
	"cmp"
	"iter"
	"slices"
)

// Summary describes a data set as it was read, for a person to check.
type Summary struct {
	Format string `json:"format"`
	Train  *Part  `json:"train"`
	// Validation and Test are nil without such data.
	Validation *Part `json:"validation,omitempty"`
	Test       *Part `json:"test,omitempty"`
	// Baseline is the result that a model has to beat, or nil.
	Baseline *Baseline `json:"baseline,omitempty"`
	// Baselines replace it if the targets are named or several: one for each column.
	Baselines []*Baseline `json:"baselines,omitempty"`
	// Warnings name what is suspicious, each with a remedy.
	Warnings []Warning `json:"warnings"`
}

// Parts returns the splits and their names.
func (s *Summary) Parts() iter.Seq2[string, *Part] {
	return func(yield func(string, *Part) bool) {
		if !yield("training", s.Train) || s.Validation != nil && !yield("validation", s.Validation) {
			return
		}
		if s.Test != nil {
			yield("test", s.Test)
		}
	}
}

// Part describes one split.
type Part struct {
	File string `json:"file"`
	// Encoding is that of a file of text. Separator is between the fields of a table.
	Encoding  string `json:"encoding,omitempty"`
	Separator string `json:"separator,omitempty"`
	Records   int64  `json:"records"`
	// Skipped lists what was left out, besides the records of another split.
	Skipped []Skipped `json:"skipped,omitempty"`
	// Columns are those of a table, in the order of the file.
	Columns []PartColumn `json:"columns,omitempty"`
	// Classes are the records of each class, if the target is one, in the order of the
	// classes.
	Classes []Count `json:"classes,omitempty"`
	// Text is nil if no text is read.
	Text *PartText `json:"text,omitempty"`
	// Pictures is nil if the records are no files of pictures.
	Pictures *PartPictures `json:"pictures,omitempty"`

	trained  bool // the training split
	warnings []Warning
	naive    map[string]float64 // of a series, as in its manifest
	inputs   sketch
	// Of a table: the rows that were dropped, by the column without a value and by their class, and
	// an estimate of how many different rows its columns can express (0 for other data).
	dropped        []Count
	droppedClasses map[string]int64
	distinctInputs float64
}

// Skipped counts rows or files that were left out for one reason.
type Skipped struct {
	Reason string `json:"reason"`
	Count  int64  `json:"count"`
	// Line is where the first is in a file of text, counted from 1. File is the first, if
	// each is one.
	Line int    `json:"line,omitempty"`
	File string `json:"file,omitempty"`
}

// Count is the number of occurrences of a value.
type Count struct {
	Name  string `json:"name"`
	Count int64  `json:"count"`
}

// PartColumn describes a column of a table.
type PartColumn struct {
	Name string `json:"name"`
	// Type is number, category, id, text or ignore, which is also that of columns without
	// a name and of those that the training set lacks.
	Type string `json:"type"`
	// Role is target, weight or mask, or "" for others. Input is the named input that has the column.
	Role    string `json:"role,omitempty"`
	Input   string `json:"input,omitempty"`
	Missing int64  `json:"missing"`
	// Low, High, Mean and Deviation are those of the numbers, nil without any. Unit is what
	// stands beside them, Decimal what is before their decimals: ".", "," or "none".
	Low       *float64 `json:"low,omitempty"`
	High      *float64 `json:"high,omitempty"`
	Mean      *float64 `json:"mean,omitempty"`
	Deviation *float64 `json:"deviation,omitempty"`
	Unit      string   `json:"unit,omitempty"`
	Decimal   string   `json:"decimal,omitempty"`
	// Different is the number of different categories or ids, Words are the most frequent.
	Different int     `json:"different,omitempty"`
	Words     []Count `json:"words,omitempty"`
}

// PartText describes the texts of a column, or a running text.
type PartText struct {
	Texts  int64 `json:"texts"`
	Tokens int64 `json:"tokens"`
	// Unknown are the tokens that the vocabulary lacks.
	Unknown int64 `json:"unknown"`
	// Cut are the texts with more tokens than data.length, the rest of which is not read.
	// Longest is the length of the longest in tokens.
	Cut     int64   `json:"cut"`
	Longest int     `json:"longest"`
	Words   []Count `json:"words"` // the most frequent tokens
}

// Warning is something suspicious.
type Warning struct {
	// Field is the field of the job that the remedy is about, say data.length.
	Field   string `json:"field"`
	File    string `json:"file,omitempty"`
	Line    int    `json:"line,omitempty"` // of a file of text, counted from 1
	Message string `json:"message"`
}

// mostWords is the number of frequent words that a summary lists.
const mostWords = 10

// frequent returns the most frequent of the counted names, the most frequent first.
func frequent(names []string, counts []int64) []Count {
	var all []Count
	for i, n := range counts {
		if n > 0 && i < len(names) {
			all = append(all, Count{names[i], n})
		}
	}
	slices.SortStableFunc(all, func(a, b Count) int { return cmp.Compare(b.Count, a.Count) })
	return slices.Clone(all[:min(len(all), mostWords)])
}
