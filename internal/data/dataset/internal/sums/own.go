package sums

import (
	"math"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// Check decides whether the rows in r are really totals that should be dropped. A row can equal the sum of other rows
// and still be a record, as with the repayment of several loans.
func (r Result) Check(v rules.Version) cell.Verdict {
	switch {
	case r.Category:
		return cell.Verdict{Rejected: true, Doubt: "such rows have all of their values, so they are kept as records", Unless: "they are totals"}
	case r.Own && v.ChecksGuesses():
		return cell.Verdict{Rejected: true, Doubt: "rows with their own ID or date are kept as records", Unless: "they are totals"}
	}
	return cell.Verdict{}
}

// counter tracks whether a numeric column could be an id, meaning that its values are integers that increase with every
// row.
type counter struct {
	last, step float64 // the previous value, and the largest increase between two rows so far
	count      int64
	broken     bool
}

// add records the column's next value, and reports whether the value continues the sequence of ids. Plain row numbers
// do not count as ids, because exports assign them to total rows too.
func (c *counter) add(v float64) bool {
	if c.broken {
		return false
	}
	step := v - c.last
	c.broken = v != math.Trunc(v) || c.count > 0 && step <= 0
	continues := !c.broken && c.count > 1 && step <= c.step && v != float64(c.count) && v != float64(c.count+1)
	c.count++
	if c.count > 1 {
		c.step = max(c.step, step)
	}
	c.last = v
	return continues
}

// hasOwnText reports whether the current row has its own date or id: a text field that differs from the previous row's,
// but has the same format. changed lists the text fields that differ.
func (f *Finder) hasOwnText(changed []label) bool {
	isDate := func(text string) bool {
		var t cell.Times
		_, err := t.Read(text)
		return err == nil && t.Dates()
	}
	letters := func(text string) string { return strings.Join(strings.FieldsFunc(text, unicode15.IsDigit), "") }
	for _, l := range changed {
		before := f.previous[l.column]
		// Require similar lengths, so that the month 2024-01 does not count as the same format as the date 2024-01-31.
		if d := len(l.text) - len(before); l.text != "" && before != "" && -2 <= d && d <= 2 &&
			(letters(l.text) == letters(before) || isDate(l.text) && isDate(before)) {
			return true
		}
	}
	return false
}
