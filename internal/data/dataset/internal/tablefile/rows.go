package tablefile

import (
	"errors"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// Rows iterates over the rows of a table that belong to one split.
type Rows struct {
	Row            // the current row
	files          files
	arranged       []string // buffer for the current row's fields when they must be reordered
	Part           partition.Part
	groups         *groups // the groups that belong to the split; nil unless the table is split by a grouping column
	skipped        map[Reason]Skip
	lastEmpty      int        // line number of the most recent empty row
	blanks         []blankRow // when predicting, the blank rows seen since the last record
	queue          []readRow  // when predicting, the records that have been read ahead
	noted          int        // how many of the Notes have been returned by NewNotes
	Notes          []Note
	markers        []cell.Decimal // the markers for missing values that are short decimal numbers, such as -999
	target         int            // index of the target column, or -1
	IncludeHeldOut bool           // If set, Next also returns the rows that are held out of the split.
	Kept           bool           // The current row belongs to the split.
	// Repeated is true if the current row is a further expansion of the same file row, with the next text from that
	// row's lists (see Options.Unnest).
	Repeated    bool
	repetitions repetitions
}

// nextRow advances to the next row of the split. Unlike Next, it does not expand lists into several rows.
func (r *Rows) nextRow() error {
	for {
		if r.Options.predictsEachRow() {
			r.nextNew()
		} else {
			r.findRecord()
		}
		if r.err == io.EOF {
			if err := r.nextFile(); err != nil {
				return err
			}
			continue
		} else if r.err != nil {
			err := r.readError(r.err)
			if row := RowError(err); row != nil {
				r.Number, r.Line, r.fields, r.cells = r.Number+1, row.Line, nil, cells{}
			}
			return err
		}
		r.Number, r.Line = r.Number+1, r.line
		if r.gap && r.Options.Series && !r.Options.Timed {
			return r.Source.LineErrorf(r.lastEmpty, "the line is empty, but a time series needs a value in every row; fill it in, or remove it")
		}
		r.noteMissingTexts(&r.readRow)
		err := r.checkFields(&r.readRow)
		r.fields = r.arrange(&r.arranged, r.fields)
		if err != nil {
			return err
		}
		r.blankLabels()
		r.Kept = r.inSplit()
		if r.Kept || r.IncludeHeldOut && r.Part.Has(r.Number) {
			return nil
		}
	}
}

// blankLabels replaces the class -1, which means "no label", with a missing value in the current row's label columns.
func (r *Rows) blankLabels() {
	for _, name := range r.Options.Labels {
		if at := slices.Index(r.Names, name); at >= 0 && at < len(r.fields) && len(r.Options.MissingWords) > 0 && inventory.IsNoLabel(r.Field(at)) {
			r.fields[at] = r.Options.MissingWords[0]
			r.note(string(finding.Unlabeled), r.Line, "-1 in column %q means no label, so such rows are left out; if it is a class, use %s", name, remedy.Set("data.skip_unlabeled", false))
		}
	}
}

// findRecord skips the rows that are not records, such as blank rows and totals. It stops at the next record or error,
// which may be io.EOF.
func (r *Rows) findRecord() {
	for {
		r.skipOtherSplits()
		r.take(&r.readRow)
		r.seeEmptyLines()
		if r.err == io.EOF {
			r.noteFacts()
		}
		if r.err != nil {
			return
		}
		r.cells.unpackMarkers(r.fields, r.markers)
		if !r.skipNonRecord() {
			r.records++
			return
		}
	}
}

// skipOtherSplits is a fast path that skips cached rows of other splits without decoding them. It stops at any row that
// might not be an ordinary record, since Next would have to do more than count such a row.
//
// A row is certainly a record if it has all of its fields and two of them are numbers. A number in the first field
// rules out a blank row or a total. A number in a column whose name is not numeric rules out a repeated header.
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
		if n := r.linesBefore(line); n > 0 {
			r.skip(empty, line-n, n)
		}
		r.Number, r.reads, r.records, r.Line, c.done = r.Number+1, r.reads+1, r.records+1, line, c.done+1
	}
}

// noteFacts adds the warnings that are only known once a file has been read to the end.
func (r *Rows) noteFacts() {
	facts := r.facts()
	if n := facts.Uncalculated; n > 0 {
		r.note("formulas", 0, "%s may not have been calculated; open the workbook in a spreadsheet program and save it",
			wording.Plural(n, "formula"))
	}
	if s := facts.Swallowed; s.First > 0 {
		r.note("quote", s.First, "a quotation mark joins the %d lines up to line %d into one row, although they look like separate records; remove it%s",
			s.Last-s.First+1, s.Last, r.Options.advice(", or use "+remedy.Set("data.quotes", false)+" if quotes are text"))
	}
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

// RowError returns err as a *datafile.Error if it affects only one row, so that reading can continue with the next row.
// Otherwise it returns nil.
func RowError(err error) *datafile.Error {
	var row *datafile.Error
	if errors.As(err, &row) && (row.Line > 0 || row.HasRecord) && row.Err == nil {
		return row
	}
	return nil
}

// Class returns the current row's class label in the canonical spelling that is used to stratify splits.
func (r *Rows) Class() string { return cell.Canonical(r.Field(r.target)) }
