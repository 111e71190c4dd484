package tablefile

import (
	"io"
	"slices"
	"strings"
)

// This file recognizes and counts the lines of a table that are not records, such as titles, blank rows and totals.

// Reason describes why a line was skipped instead of being read as a record.
type Reason string

// These are the reasons for skipping a line, in the order in which Rows.Skipped reports them.
const (
	aboveHeader Reason = "above the names of the columns"
	headerAgain Reason = "repeating the header"
	frame       Reason = "framing the table"
	sumOfOthers Reason = "summing up others"
	empty       Reason = "empty"
)

// Skip counts the lines of a table that were skipped for one reason. Line is the number of the first such line.
type Skip struct {
	Reason Reason
	Count  int64
	Line   int
}

// Skipped returns the counts of the lines that this pass has skipped so far. They cover the whole table, not just the
// selected split.
func (r *Rows) Skipped() (all []Skip) {
	for _, reason := range []Reason{aboveHeader, headerAgain, frame, sumOfOthers, empty} {
		if s, ok := r.skipped[reason]; ok {
			all = append(all, s)
		}
	}
	return all
}

// skip records that n lines were skipped for the given reason. The second argument is the number of the first such
// line.
func (r *Rows) skip(reason Reason, first, n int) {
	if n == 0 {
		return
	}
	s, ok := r.skipped[reason]
	if !ok {
		s = Skip{Reason: reason, Line: first}
	}
	s.Count += int64(n)
	if r.skipped == nil {
		r.skipped = map[Reason]Skip{}
	}
	r.skipped[reason] = s
}

// skipNonRecord reports whether the current row should be skipped because it is not a record. If so, it adds the row to the
// counts of skipped lines.
func (r *Rows) skipNonRecord() bool {
	switch {
	// In a table with only one column, a blank row is not skipped but is a missing value.
	case len(r.names) > 1 && blank(r.fields):
		if r.Options.predictsEachRow() {
			return r.skipBlankNewRecord()
		}
		r.skip(empty, r.line, 1)
		r.lastEmpty, r.gap = r.line, true
		if r.Options.Missing == "drop" {
			// The skipped row still uses up a row number, like every row that is dropped for a missing value. The
			// random split is based on row numbers.
			r.Number++
		}
	case r.isSum():
		r.skip(sumOfOthers, r.line, 1)
		if !r.isOnlyTotal(&r.readRow) {
			// Older parsing rules keep this row as a record. Let it use up a row number here too, so that skip, take
			// and the random split select the same records under all rules.
			r.Number++
		}
	case len(r.fields) == 1 && len(r.names) > 1 && queryFrame().MatchString(r.fields[0]):
		r.skip(frame, r.line, 1)
	case r.repeatsHeader(&r.readRow):
		r.skip(headerAgain, r.line, 1)
		if r.Options.predictsEachRow() {
			r.note("header", r.line, "lines that repeat the header are skipped and get no prediction; this is the first")
		}
	case r.isTotalRow(&r.readRow):
		r.skip(sumOfOthers, r.line, 1)
	default:
		return false
	}
	return true
}

// blank reports whether a row has no values. Fields count as empty if they contain only white space, dashes, or the
// backticks of a Markdown code fence.
func blank(fields []string) bool {
	for _, f := range fields {
		if f != "" && ('0' <= f[0] && f[0] < '`' || 'a' <= f[0] && f[0] <= 'z' || strings.Trim(f, " \t\u00a0-–—`") != "") {
			return false
		}
	}
	return true
}

// IsBlank reports whether the current row was read successfully but has no values.
func (r *Row) IsBlank() bool { return len(r.fields) > 0 && blank(r.fields) }

// skipBlankNewRecord reports whether to skip a blank row in a file of records to predict. There, a blank row is normally a
// record whose values are all missing. However, spreadsheets leave blank rows below a table. In CSV and Excel files the
// row is therefore held back, and becomes a record only if a real record follows it.
func (r *Rows) skipBlankNewRecord() bool {
	switch {
	case r.json != nil || r.typed && r.sheet == nil:
		return false
	case r.sheet == nil && r.isRule():
		r.skip(frame, r.line, 1)
		if r.Separator() != "|" {
			r.note("rule", r.line, "border lines of the table are skipped and get no prediction; this is the first")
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

// isRule reports whether a blank row is decoration: a Markdown code fence or a horizontal rule. After the first record,
// a row with dashes in every column counts as a record instead.
func (r *Rows) isRule() bool {
	text := strings.Join(r.fields, " ")
	return strings.Contains(text, "`") || strings.Contains(text, "--") && (r.records == 0 || len(r.fields) != len(r.names))
}

// blankRow is a row without values in a file of records to predict. fields is nil unless the row contains dashes.
type blankRow struct {
	line   int
	fields []string
}

// seeEmptyLines handles the empty lines that precede the current row. They are normally counted as skipped. When
// predicting from an Excel sheet or a single-column file they are kept, because that is how those files represent a row
// of missing values.
func (r *Rows) seeEmptyLines() {
	n := r.emptyLines
	switch first := r.line - n; {
	case n == 0:
	// These blank rows follow a final row of totals. isTotalRow counted them while reading ahead, but did not buffer
	// them.
	case r.err == io.EOF:
		r.skip(empty, 0, n)
	case r.Options.predictsEachRow() && r.json == nil && (r.sheet != nil || len(r.names) == 1):
		for i := range n {
			r.blanks = append(r.blanks, blankRow{line: first + i})
		}
	default:
		r.skipEmptyLines(first, n)
	}
}

func (r *Rows) skipEmptyLines(first, n int) {
	r.skip(empty, first, n)
	if r.Options.predictsEachRow() {
		r.note("empty line", first, "empty lines are skipped and get no prediction; this is the first")
	}
}

// nextNew advances to the next record in a file of records to predict. It reads one record ahead, so that all warnings
// about the file exist by the time its last record is returned and can be attached to that record's prediction.
func (r *Rows) nextNew() {
	for len(r.queue) == 0 || len(r.queue) == 1 && !endsFile(r.queue[0].err) {
		r.findRecord()
		if r.err == io.EOF && len(r.blanks) > 0 {
			r.skip(empty, r.blanks[0].line, len(r.blanks))
			r.note("empty end", r.blanks[0].line, "the empty rows from here to the end of the file get no prediction")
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

// NewNotes returns the warnings that were added since the previous call.
func (r *Rows) NewNotes() []Note {
	notes := r.Notes[r.noted:]
	r.noted = len(r.Notes)
	return notes
}
