package core

import (
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
)

// SkippedRows returns the counts of the table's lines that were skipped, grouped by reason. rows may be nil.
func SkippedRows(rows *tablefile.Rows) (all []Skipped) {
	if rows == nil {
		return nil
	}
	for _, s := range rows.Skipped() {
		all = append(all, Skipped{Reason: string(s.Reason), Count: s.Count, Line: s.Line})
	}
	return all
}

// NoteWarning converts a note from the table reader to a warning. p is the summary of the split that is being read, and
// may be nil.
func NoteWarning(p *Part, rows *tablefile.Rows, n tablefile.Note) Warning {
	w := Warning{Field: rows.Source.Field, File: n.File, Line: n.Line, Message: n.Message, Kind: finding.Kind(n.Kind())}
	// A note without a line number is about a sheet or a column that its message identifies. Return it without a Topic,
	// so that it is merged with a warning from another split only if their messages are equal.
	if n.Line == 0 {
		return w
	}
	return About(p, Topic{Kind: "note: " + n.Kind()}, w)
}

// NewNotes returns the notes that the table reader has made since the last call, as warnings for the current record.
// rows may be nil.
func NewNotes(rows *tablefile.Rows) (all []Warning) {
	if rows == nil {
		return nil
	}
	for _, n := range rows.NewNotes() {
		all = append(all, NoteWarning(nil, rows, n))
	}
	return all
}
