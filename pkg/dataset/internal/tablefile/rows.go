package tablefile

import (
	"errors"
	"io"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
)

// Rows reads the rows of a table that belong to a split.
type Rows struct {
	Row      // the current one
	files    files
	arranged []string // the buffer of the fields of Row
	Part     partition.Part
	groups   *groups // of the split, or nil if it is not split by a column
	// Empties counts the empty rows, which are on these lines; 0 without any.
	Empties               int64
	FirstEmpty, lastEmpty int
	// Headers counts the rows that repeat the header; the first is on line FirstHeader.
	Headers     int64
	FirstHeader int
	// Sums counts the rows that are sums of others, with the remarks below the last; the first is on line FirstSum.
	Sums           int64
	FirstSum       int
	Notes          []Note
	markers        []cell.Decimal // those of them that could be packed
	target         int            // the column of the target, or -1
	IncludeHeldOut bool           // next returns the rows that are set aside, too
	Kept           bool           // the row is of the split
	Repeated       bool           // the row is the last one again, with another text of its lists
	repetitions    repetitions
}

// nextRow is Next without repetitions.
func (r *Rows) nextRow() error {
	for {
		r.skipOtherSplits()
		if err := r.read(&r.readRow); err == io.EOF {
			if err := r.endFile(); err != nil {
				return err
			}
			continue
		} else if err != nil {
			if row := RowError(err); row != nil {
				r.Number, r.Line, r.fields, r.cells = r.Number+1, row.Line, nil, cells{}
			}
			return err
		}
		r.Line = r.line
		if r.cells.unpackMarkers(r.fields, r.markers); r.passOver() {
			continue
		}
		r.Number, r.records = r.Number+1, r.records+1
		if r.gap && r.Options.Series && !r.Options.Timed {
			return r.Source.LineErrorf(r.lastEmpty, "is empty, but a series has a value in every row; fill it in, or remove it")
		}
		r.noteMissingTexts(&r.readRow)
		err := r.checkFields(&r.readRow)
		if r.fields = r.arrange(&r.arranged, r.fields); err != nil {
			return err
		}
		if r.Kept = r.inSplit(); r.Kept || r.IncludeHeldOut && r.Part.Has(r.Number) {
			return nil
		}
	}
}

// skipOtherSplits passes over cached rows of other splits without unpacking them, as long as Next would
// only count them: a complete row that begins with a number is not empty or a total, and a number
// in place of the header's word shows that it is not the header.
func (r *Rows) skipOtherSplits() {
	c := r.cursor
	if r.Part.Roles == nil || r.IncludeHeldOut || r.groups != nil || c == nil || c.cached == nil ||
		r.gap && r.Options.Series || r.records*int64(len(r.names)) <= maxRemembered || len(r.ahead)+len(r.texts)+len(r.earlier) > 0 {
		return
	}
	for !r.Part.Keep(r.Number+1) && (len(r.sums) == 0 || r.sums[0] > r.reads+1) {
		line, ok := c.block.skipNumbers(len(r.names), r.headerWord)
		if !ok {
			return
		}
		r.Number, r.reads, r.records, r.Line, c.done = r.Number+1, r.reads+1, r.records+1, line, c.done+1
	}
}

func (r *Rows) endFile() error {
	if n := r.facts().Uncalculated; n > 0 {
		r.note("formulas", 0, "%s may not have been calculated; open the workbook in a spreadsheet program and save it",
			wording.Plural(n, "formula"))
	}
	return r.nextFile()
}

// passOver reports whether the row is not a record, and counts it.
func (r *Rows) passOver() bool {
	switch {
	case len(r.names) > 1 && blank(r.fields): // an only column is missing instead
		if r.lastEmpty, r.gap = r.Line, true; r.Empties == 0 {
			r.FirstEmpty = r.Line
		}
		r.Empties++
		if r.Options.Missing == "drop" {
			r.Number++ // as every row that is dropped: a fraction goes by the number
		}
		return true
	case r.isSum():
		if r.Sums++; r.Sums == 1 {
			r.FirstSum = r.Line
		}
		if !r.isOnlyTotal(&r.readRow) {
			r.Number++ // as under rules that keep it, so that skip, take and a fraction select the same other rows
		}
		return true
	case len(r.fields) == 1 && len(r.names) > 1 && queryFrame.MatchString(r.fields[0]):
		return true
	case r.repeatsHeader(&r.readRow):
		if r.Headers++; r.Headers == 1 {
			r.FirstHeader = r.Line
		}
		return true
	}
	return r.isTotalRow(&r.readRow)
}

// inSplit reports whether the row belongs to the split.
func (r *Rows) inSplit() bool {
	if r.groups != nil {
		return r.Part.Has(r.Number) && r.groups.has(r)
	}
	class := ""
	if len(r.Part.Thresholds)+len(r.Part.Validation.Thresholds) > 0 && r.target >= 0 {
		class = r.Class()
	}
	return r.Part.KeepOf(r.Number, class)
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

// RowError returns err if it concerns only one row, so that the next can be read; otherwise nil.
func RowError(err error) *datafile.Error {
	var row *datafile.Error
	if errors.As(err, &row) && (row.Line > 0 || row.HasRecord) && row.Err == nil {
		return row
	}
	return nil
}

// Class returns the class of the row, as a Stratifier knows it.
func (r *Rows) Class() string { return cell.Canonical(r.Field(r.target)) }
