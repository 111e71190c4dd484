package tablefile

import (
	"io"
	"slices"
	"strings"
)

// This file accounts for the lines that are not records.

// Reason says why a line is not a record.
type Reason string

// The reasons, in the order of Rows.Skipped.
const (
	aboveHeader Reason = "above the names of the columns"
	headerAgain Reason = "repeating the header"
	frame       Reason = "framing the table"
	sumOfOthers Reason = "summing up others"
	empty       Reason = "empty"
)

// Skip counts the lines of a table that are left out for one reason; the first is Line.
type Skip struct {
	Reason Reason
	Count  int64
	Line   int
}

// Skipped returns what the pass has left out so far, in all splits.
func (r *Rows) Skipped() (all []Skip) {
	for _, reason := range []Reason{aboveHeader, headerAgain, frame, sumOfOthers, empty} {
		if s, ok := r.skipped[reason]; ok {
			all = append(all, s)
		}
	}
	return all
}

// skip counts n lines, from first on.
func (r *Rows) skip(reason Reason, first, n int) {
	if n == 0 {
		return
	}
	s, ok := r.skipped[reason]
	if !ok {
		s = Skip{Reason: reason, Line: first}
	}
	if s.Count += int64(n); r.skipped == nil {
		r.skipped = map[Reason]Skip{}
	}
	r.skipped[reason] = s
}

// passOver reports whether the row is not a record, and counts it.
func (r *Rows) passOver() bool {
	switch {
	case len(r.names) > 1 && blank(r.fields): // an only column is missing instead
		if r.Options.answersRows() {
			return r.passOverNew()
		}
		r.skip(empty, r.line, 1)
		if r.lastEmpty, r.gap = r.line, true; r.Options.Missing == "drop" {
			r.Number++ // as every row that is dropped: a fraction goes by the number
		}
	case r.isSum():
		if r.skip(sumOfOthers, r.line, 1); !r.isOnlyTotal(&r.readRow) {
			r.Number++ // as under rules that keep it, so that skip, take and a fraction select the same other rows
		}
	case len(r.fields) == 1 && len(r.names) > 1 && queryFrame.MatchString(r.fields[0]):
		r.skip(frame, r.line, 1)
	case r.repeatsHeader(&r.readRow):
		if r.skip(headerAgain, r.line, 1); r.Options.answersRows() {
			r.note("header", r.line, "a line that repeats the header gets no answer; this is the first")
		}
	case r.isTotalRow(&r.readRow):
		r.skip(sumOfOthers, r.line, 1)
	default:
		return false
	}
	return true
}

// blank reports whether no field has a value: all are empty, or dashes, or the row ends a
// table within a Markdown text.
func blank(fields []string) bool {
	for _, f := range fields {
		if f != "" && ('0' <= f[0] && f[0] < '`' || 'a' <= f[0] && f[0] <= 'z' || strings.Trim(f, " \t\u00a0-–—`") != "") {
			return false
		}
	}
	return true
}

// IsBlank reports whether the row could be read, and has no value.
func (r *Row) IsBlank() bool { return len(r.fields) > 0 && blank(r.fields) }

// passOverNew is passOver for a blank row of new records, where it is a record whose values are missing.
// Spreadsheets leave such rows below a table, so in their formats it waits for a record to follow.
func (r *Rows) passOverNew() bool {
	switch {
	case r.json != nil || r.typed && r.sheet == nil:
		return false
	case r.sheet == nil && r.isRule():
		if r.skip(frame, r.line, 1); r.Separator() != "|" {
			r.note("rule", r.line, "a line that frames the table gets no answer; this is the first")
		}
	case r.sheet == nil && len(r.fields) == 1:
		r.skipEmptyLines(r.line, 1)
	case filled(r.fields) > 0:
		r.blanks = append(r.blanks, blankRow{r.line, slices.Clone(r.fields)})
	default:
		r.blanks = append(r.blanks, blankRow{line: r.line})
	}
	return true
}

// isRule reports whether a blank row is a fence or a rule. Below the first record, dashes in every column are a record.
func (r *Rows) isRule() bool {
	text := strings.Join(r.fields, " ")
	return strings.Contains(text, "`") || strings.Contains(text, "--") && (r.records == 0 || len(r.fields) != len(r.names))
}

// blankRow is a row of new records without a value. It has fields only if they are dashes.
type blankRow struct {
	line   int
	fields []string
}

// seeEmptyLines accounts for the lines before the row that have no field. In a sheet and in a single
// column they are how a row of missing values is written.
func (r *Rows) seeEmptyLines() {
	n := r.emptyLines
	switch first := r.line - n; {
	case n == 0:
	case r.err == io.EOF: // rows after a total, which isTotalRow did not keep
		r.skip(empty, 0, n)
	case r.Options.answersRows() && r.json == nil && (r.sheet != nil || len(r.names) == 1):
		for i := range n {
			r.blanks = append(r.blanks, blankRow{line: first + i})
		}
	default:
		r.skipEmptyLines(first, n)
	}
}

func (r *Rows) skipEmptyLines(first, n int) {
	if r.skip(empty, first, n); r.Options.answersRows() {
		r.note("empty line", first, "an empty line gets no answer; this is the first")
	}
}

// nextNew is findRecord for new records. It reads one record ahead, so that all notes about a file are
// made by the time of its last record, whose answer can then carry them.
func (r *Rows) nextNew() {
	for len(r.queue) == 0 || len(r.queue) == 1 && !endsFile(r.queue[0].err) {
		if r.findRecord(); r.err == io.EOF && len(r.blanks) > 0 {
			r.skip(empty, r.blanks[0].line, len(r.blanks))
			r.note("empty end", r.blanks[0].line, "the empty rows from here to the end get no answer")
			r.blanks = nil
		}
		var missing []string
		for _, b := range r.blanks {
			if missing == nil {
				missing = make([]string, len(r.names))
			}
			if b.fields == nil {
				b.fields = missing
			}
			r.queue = append(r.queue, readRow{fields: b.fields, line: b.line})
		}
		r.queue, r.blanks = append(r.queue, r.readRow.clone()), nil
	}
	r.readRow, r.queue = r.queue[0], r.queue[1:]
}

// NewNotes returns the notes that were made since its last call.
func (r *Rows) NewNotes() []Note {
	notes := r.Notes[r.noted:]
	r.noted = len(r.Notes)
	return notes
}
