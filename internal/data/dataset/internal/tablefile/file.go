package tablefile

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

// file is one file of a table. It wraps the stream of raw rows, remembers the file's CSV dialect and header, and
// recognizes the rows that are not records. It does not deal with dataset splits.
type file struct {
	stream
	Options    *Options
	isTraining bool // This is the training file.
	later      bool // This is not the first file of its table.
	skips      bool // The job skips the file's first rows, possibly to get past a header.
	notes      *[]Note

	// mergedKeys returns the union of the keys in all JSON files of the table. It is nil if the table has only one
	// file.
	mergedKeys func() (*textfile.Key, error)

	Above        int // number of rows, such as titles, above the header
	leading      int // number of empty lines above the header
	firstLeading int
	headerFields []string // the header's fields, exactly as written in the file
	headerWord   int      // index of a non-numeric header field, used to rule out a repeated header quickly
	names        []string // names of the columns in this file
	columns      []Column
	head         fieldReader  // replays the first rows to detect the decimal separator; nil if that is not needed
	whole        bool         // The number format has been determined for the whole file, not just from its first rows.
	texts        []int        // string columns that noteMissingTexts still checks for markers such as "NA"
	durations    func() []int // returns the columns that hold durations; nil for a text file

	HasSoleColumn bool // The header consists of just one of Options.SoleColumns, next to an unnamed index column.

	sums       []int64         // sums holds the positions of the upcoming rows that are sums of other rows, as counted by stream.reads.
	footer     bool            // Only remarks follow the last row of sums.
	gap        bool            // The file has had an empty row.
	hadTotal   bool            // An earlier row began with a word such as "Total".
	earlier    [][]string      // the records read so far, kept to verify a row of totals; nil once there are too many
	lastValues map[string]bool // values that the last column has in the first rows
}

func (f *file) headRow() *readRow {
	fields, err := f.head.Next()
	return &readRow{fields: fields, err: err}
}

// encodingSettings returns the options that affect how the file's bytes are decoded into text, for use in cache keys.
func (f *file) encodingSettings() []any {
	return []any{f.Options.Encoding, f.Options.Encoding != "" && f.isTraining}
}

// isKnownWindows1252 reports whether the cache records that this file is encoded in Windows-1252. The result is cached
// because detecting that encoding requires reading the whole file.
func (f *file) isKnownWindows1252() bool {
	return f.Options.Encoding == "" && f.readFact(new(any), textfile.Windows1252)
}

// keepEncoding records in the cache that the file was detected as Windows-1252, so that later passes can skip the
// detection.
func (f *file) keepEncoding() {
	if f.Options.Encoding == "" && f.text.Encoding() == textfile.Windows1252 && !f.isKnownWindows1252() {
		f.keepFact(nil, textfile.Windows1252)
	}
}

// keepFact stores a piece of metadata about the file in the parse cache, under the given key. It does nothing if there
// is no cache.
func (f *file) keepFact(fact, key any) {
	if f.cache == nil {
		return
	}
	if entry := f.cache.Create(f.cache.Key(key)); entry != nil {
		entry.Commit(f.ctx, fact)
	}
}

// readFact looks up a piece of metadata about the file in the parse cache, and decodes it into the first argument. It
// reports whether the key was found.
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

// Kind returns an identifier of the note's cause. Notes with the same cause have the same kind.
func (n Note) Kind() string { return n.kind }

// note adds a warning about the file, unless a warning of the same kind has already been added.
func (f *file) note(kind string, line int, format string, args ...any) {
	if !slices.ContainsFunc(*f.notes, func(n Note) bool { return n.kind == kind }) {
		*f.notes = append(*f.notes, Note{f.Source.Name, line, fmt.Sprintf(format, args...), kind})
	}
}
