package tablefile

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

// file is one file of a table: its dialect, its header, and which of its rows are not records. It knows no split.
type file struct {
	stream
	Options *Options
	fitted  bool // it is the training file
	later   bool // it is not the first file of its table
	skips   bool // the job skips its first rows, which may be how it passes over a header
	notes   *[]Note

	mergedKeys func() (*textfile.Key, error) // of all JSON files of its table; nil if it is the only file

	Above        int // rows above the names of the columns
	leading      int // empty lines above them
	firstLeading int
	headerFields []string // as the file has them
	headerWord   int      // one of them that is not a number
	names        []string // of its own columns
	columns      []Column
	head         fieldReader  // its first rows, if they must tell the notation of numbers; or nil
	whole        bool         // the notation of all its numbers is known
	texts        []int        // the columns of strings that noteMissingTexts watches
	durations    func() []int // the columns that are converted to seconds; nil if it is a text

	HasSoleColumn bool // its header has only one of Options.SoleColumns, beside an index

	sums       []int64         // the reads that will give a sum
	footer     bool            // only remarks follow the last of them
	gap        bool            // it had an empty row
	hadTotal   bool            // a row began with a word such as Total
	earlier    [][]string      // the records so far; nil if they are many
	lastValues map[string]bool // of the last column in the first rows
}

func (f *file) headRow() *readRow {
	fields, err := f.head.Next()
	return &readRow{fields: fields, err: err}
}

// encodingSettings returns the settings that decide how the bytes of the file become text.
func (f *file) encodingSettings() []any {
	return []any{f.Options.Encoding, f.Options.Encoding != "" && f.fitted}
}

// isKnownWestern reports whether an earlier pass has recognized Windows-1252, which takes reading the whole file.
func (f *file) isKnownWestern() bool {
	return f.Options.Encoding == "" && f.readFact(new(any), textfile.Windows1252)
}

// keepEncoding notes what isKnownWestern asks for.
func (f *file) keepEncoding() {
	if f.Options.Encoding == "" && f.text.Encoding() == textfile.Windows1252 && !f.isKnownWestern() {
		f.keepFact(nil, textfile.Windows1252)
	}
}

// keepFact stores a fact about the file in the cache, if there is one.
func (f *file) keepFact(fact, key any) {
	if f.cache == nil {
		return
	}
	if entry := f.cache.Create(f.cache.Key(key)); entry != nil {
		entry.Commit(f.ctx, fact)
	}
}

// readFact decodes a fact that was kept, and reports whether there is one.
func (f *file) readFact(fact, key any) bool {
	if f.cache == nil {
		return false
	}
	entry := f.cache.Open(f.ctx, f.cache.Key(key), fact)
	if entry != nil {
		entry.Close()
	}
	return entry != nil
}

// Note is a warning about something in a file that was skipped or assumed.
type Note struct {
	File    string
	Line    int
	Message string
	kind    string
}

// Kind is equal for notes with the same cause.
func (n Note) Kind() string { return n.kind }

// note adds the first note of a kind.
func (f *file) note(kind string, line int, format string, args ...any) {
	if !slices.ContainsFunc(*f.notes, func(n Note) bool { return n.kind == kind }) {
		*f.notes = append(*f.notes, Note{f.Source.Name, line, fmt.Sprintf(format, args...), kind})
	}
}
