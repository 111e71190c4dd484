package core

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
)

// Part is the summary of one split of a dataset.
type Part struct {
	File string `json:"file"`
	// Encoding is the character encoding of a text file. Separator is the field delimiter of a table.
	Encoding  string `json:"encoding,omitempty"`
	Separator string `json:"separator,omitempty"`
	Records   int64  `json:"records"`
	// Sorted is true if the training records are stored sorted by a target or an input, and are too many to be shuffled
	// together in one window.
	Sorted bool `json:"sorted,omitempty"`
	// Skipped counts the rows or files that were left out. Records that belong to another split are not counted.
	Skipped []Skipped `json:"skipped,omitempty"`
	// Columns describes the columns of a table, in the order of the file.
	Columns []PartColumn `json:"columns,omitempty"`
	// Classes holds the number of records of each class, in class order. It is empty unless the target is a class.
	Classes []Count `json:"classes,omitempty"`
	// Text summarizes the split's texts. It is nil if no text is read.
	Text *PartText `json:"text,omitempty"`
	// Pictures summarizes the split's images. It is nil if the records are not image files.
	Pictures *PartImages `json:"pictures,omitempty"`
	// BitDepth is the recommended data.bit_depth, which preserves the contrast of the split's 16-bit images. It is 0
	// unless the images are dim.
	BitDepth int `json:"bit_depth,omitempty"`
	// BlackLevel and OffsetBitDepth are the recommended data.black_level and data.bit_depth for 16-bit images whose
	// values lie far above 0. They are an alternative to BitDepth.
	BlackLevel     int `json:"black_level,omitempty"`
	OffsetBitDepth int `json:"offset_bit_depth,omitempty"`

	notes partNotes
	//lint:ignore U1000 Package finding reaches this field through its promoted method.
	prefixHolder
}

// prefixHolder is an alias, so that the embedded field is not exported.
//
//lint:ignore U1000 The linter does not see that the embedded field is used.
type prefixHolder = finding.PrefixHolder

// partNotes holds the statistics of a split from which warnings and baselines are derived. They are not part of the
// public API.
type partNotes struct {
	Trained  bool  // true for the training split
	Expected int64 // the number of records, if it is known before they are encoded
	Warnings []Warning
	// Topics holds the subject of each warning that has one. It is used to merge the same warning from several splits.
	Topics   map[Warning]Topic
	Findings any // format-specific data for warnings that cover all splits together
	Sample   []Piece
	Bits     imagefile.BitCounts // the bit depths that the split's 16-bit images use
	Levels   imagefile.Levels
	Naive    map[string]float64 // the metrics of the naive baseline, as in shard.Manifest.Naive
	Inputs   stats.Sketch
	Names    stats.Sketch            // fingerprints of ignored columns that hold names or titles
	Targets  map[string]stats.Totals // the weighted totals of each target column of a table
	// The remaining fields apply to tables. Dropped counts the dropped rows by the column whose value was missing, and
	// DroppedClasses counts them by class. DistinctInputs estimates how many different rows the columns can express,
	// and is 0 for other data.
	Dropped        []Count
	DroppedClasses map[string]int64
	DistinctInputs float64
}

// NotesOf returns the unexported statistics of a split, for use by other internal packages.
func NotesOf(p *Part) *partNotes { return &p.notes }

// Sample returns the first record of format language as the model sees it, or nil. The sample is omitted from the JSON
// form of a Part, which is saved with each training run.
func (p *Part) Sample() []Piece { return p.notes.Sample }

// Piece is a run of consecutive tokens that are either all included in the loss or all excluded from it.
type Piece struct {
	Text   string `json:"text"`
	Tokens int    `json:"tokens"`
	Loss   bool   `json:"loss"`
}

// Skipped counts rows or files that were left out for one reason.
type Skipped struct {
	Reason string `json:"reason"`
	Count  int64  `json:"count"`
	// Line is the 1-based line of the first skipped row in a text file. If whole files were skipped, File is the name
	// of the first one.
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
	// Type is number, category, date, list, vector, id, text, image or ignore. Unnamed columns, and columns that are
	// not in the training set, have the type ignore.
	Type string `json:"type"`
	// Role is target, weight or mask, and is empty for any other column. Input is the name of the network input that
	// contains the column, if the inputs are named.
	Role    string `json:"role,omitempty"`
	Input   string `json:"input,omitempty"`
	Missing int64  `json:"missing"`
	// Shape is the shape of one record if the column is an array of format arrays. For such a column, Missing counts
	// the target values that data.ignore excludes.
	Shape []int `json:"shape,omitempty"`
	// Low, High, Mean and Deviation are the minimum, maximum, mean and standard deviation of a numeric column. They are
	// nil if the column has no numbers. Unit is the unit that is written next to the numbers, and Decimal is the
	// decimal separator: ".", "," or "none".
	Low       *float64 `json:"low,omitempty"`
	High      *float64 `json:"high,omitempty"`
	Mean      *float64 `json:"mean,omitempty"`
	Deviation *float64 `json:"deviation,omitempty"`
	Unit      string   `json:"unit,omitempty"`
	Decimal   string   `json:"decimal,omitempty"`
	// First and Last are the earliest and the latest date.
	First string `json:"first,omitempty"`
	Last  string `json:"last,omitempty"`
	// Different is the number of distinct categories, tags or ids. Words lists the most frequent ones.
	Different int     `json:"different,omitempty"`
	Words     []Count `json:"words,omitempty"`
}

// PartText summarizes the texts in a table column, or one continuous text.
type PartText struct {
	Texts  int64 `json:"texts"`
	Tokens int64 `json:"tokens"`
	// Targets is the number of tokens that are included in the loss, in format language.
	Targets int64 `json:"targets,omitempty"`
	// Masked counts the answers that the data marks as excluded from the loss. There is one count for each key that is
	// used as such a marker.
	Masked []Count `json:"masked,omitempty"`
	// Unknown is the number of tokens that are not in the vocabulary.
	Unknown int64 `json:"unknown"`
	// Cut is the number of texts that were truncated because they have more than data.length tokens. Longest is the
	// number of tokens in the longest text.
	Cut     int64   `json:"cut"`
	Longest int     `json:"longest"`
	Words   []Count `json:"words"` // the most frequent tokens
}

// Warning describes something suspicious in the data that does not prevent it from being read.
type Warning struct {
	// Field is the job field that the suggested fix refers to, such as data.length.
	Field   string `json:"field"`
	File    string `json:"file,omitempty"`
	Line    int    `json:"line,omitempty"` // the 1-based line in a text file
	Message string `json:"message"`
	// Kind identifies the cause of the warning. It is set only for causes that other code handles.
	Kind finding.Kind `json:"kind,omitempty"`
}

// MaxWords is the number of frequent words that a summary lists.
const MaxWords = 10

// MostFrequent returns up to MaxWords of the names, in descending order of their counts. counts[i] is the count of
// names[i].
func MostFrequent(names []string, counts []int64) []Count {
	var all []Count
	for i, n := range counts {
		if n > 0 && i < len(names) {
			all = append(all, Count{names[i], n})
		}
	}
	slices.SortStableFunc(all, func(a, b Count) int { return cmp.Compare(b.Count, a.Count) })
	return slices.Clone(all[:min(len(all), MaxWords)])
}

// String formats the warning as one line of text.
func (w Warning) String() string {
	e := datafile.Error{Path: w.Field, File: w.File, Line: w.Line, Msg: w.Message}
	return w.Field + ": " + e.Message()
}

// FieldPath returns the path of the job field and the warning's message separately.
func (w Warning) FieldPath() (path, message string) {
	return w.Field, (&datafile.Error{File: w.File, Line: w.Line, Msg: w.Message}).Message()
}

// String describes what was skipped, and where the first occurrence is.
func (s Skipped) String() string {
	text := fmt.Sprintf("%d %s", s.Count, s.Reason)
	switch {
	case s.File != "" && s.Count > 1:
		return text + ", the first is " + s.File
	case s.File != "":
		return text + ": " + s.File
	case s.Line > 0 && s.Count > 1:
		return fmt.Sprintf("%s, the first in line %d", text, s.Line)
	case s.Line > 0:
		return fmt.Sprintf("%s, in line %d", text, s.Line)
	}
	return text
}

// String returns a one-line summary of the texts.
func (t *PartText) String() string {
	text := wording.Plural(int(t.Tokens), "token")
	if t.Texts > 1 {
		text = fmt.Sprintf("%s of %s, the longest has %d", wording.Plural(int(t.Texts), "text"), text, t.Longest)
	}
	if 0 < t.Targets && t.Targets < t.Tokens {
		text += fmt.Sprintf("; loss on the %d of the answers", t.Targets)
	}
	for _, mark := range t.Masked {
		text += fmt.Sprintf("; %s masked by %q", wording.Plural(int(mark.Count), "answer"), mark.Name)
	}
	if t.Cut > 0 {
		text += fmt.Sprintf("; %d cut", t.Cut)
	}
	if t.Unknown > 0 {
		text += fmt.Sprintf("; %s not in the vocabulary", wording.Plural(int(t.Unknown), "token"))
	}
	if len(t.Words) > 0 {
		text += "; most frequent: " + Frequent(t.Words, len(t.Words))
	}
	return text
}

// Frequent formats the first five words and their counts as a list. The second argument is the total number of distinct
// words, which may exceed len(words). If that total is more than five, the list ends with an ellipsis.
func Frequent(words []Count, exist int) string {
	const most = 5
	var list []string
	for _, w := range words[:min(len(words), most)] {
		name := wording.Clip(w.Name)
		if strings.TrimSpace(name) != name || name == "" {
			name = fmt.Sprintf("%q", name)
		}
		list = append(list, fmt.Sprintf("%s %d", name, w.Count))
	}
	if exist > most {
		list = append(list, "…")
	}
	return strings.Join(list, ", ")
}

// PartImages summarizes the image files of a split.
type PartImages struct {
	// Heights and Widths each hold the minimum and the maximum size in pixels, measured after any EXIF rotation.
	Heights [2]int `json:"heights"`
	Widths  [2]int `json:"widths"`
	// Turned is the number of images that were rotated according to their EXIF orientation. Transparent is the number
	// of images with transparent pixels.
	Turned      int64 `json:"turned"`
	Transparent int64 `json:"transparent"`
}

// String returns a one-line summary of the images.
func (p *PartImages) String() string {
	span := func(s [2]int) string {
		if s[0] == s[1] {
			return fmt.Sprint(s[0])
		}
		return fmt.Sprintf("%d to %d", s[0], s[1])
	}
	text := fmt.Sprintf("images are %s pixels high and %s wide", span(p.Heights), span(p.Widths))
	if p.Turned > 0 {
		text += fmt.Sprintf("; %d rotated by their EXIF orientation", p.Turned)
	}
	if p.Transparent > 0 {
		text += fmt.Sprintf("; %d with transparent parts", p.Transparent)
	}
	return text
}
