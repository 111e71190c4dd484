package sums

import (
	"math"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// Check tests the guess that the sums are totals. A repayment is a sum too, but it is a record.
func (r Result) Check(v rules.Version) cell.Verdict {
	switch {
	case r.Category:
		return cell.Verdict{Rejected: true, Doubt: "they are complete, so they stay records", Unless: "they are totals"}
	case r.Own && v.ChecksGuesses():
		return cell.Verdict{Rejected: true, Doubt: "rows with an id or a date of their own stay records", Unless: "they are totals"}
	}
	return cell.Verdict{}
}

// counter follows a column of numbers for as long as they may be ids: integers that rise with every row.
type counter struct {
	last, step float64 // step is the largest so far
	count      int64
	broken     bool
}

// add takes the next value, and reports whether it continues the ids. Row numbers are none, as an export gives them to totals too.
func (c *counter) add(v float64) bool {
	if c.broken {
		return false
	}
	step := v - c.last
	c.broken = v != math.Trunc(v) || c.count > 0 && step <= 0
	continues := !c.broken && c.count > 1 && step <= c.step && v != float64(c.count) && v != float64(c.count+1)
	if c.count++; c.count > 1 {
		c.step = max(c.step, step)
	}
	c.last = v
	return continues
}

// hasOwnText reports whether a row has another date or id than the one before it, written in the same way.
func (f *Finder) hasOwnText(changed []label) bool {
	isDate := func(text string) bool {
		var t cell.Times
		_, err := t.Read(text)
		return err == nil && t.Dates()
	}
	letters := func(text string) string { return strings.Join(strings.FieldsFunc(text, unicode15.IsDigit), "") }
	for _, l := range changed {
		before := f.previous[l.column]
		if d := len(l.text) - len(before); l.text != "" && before != "" && -2 <= d && d <= 2 && // 2024-01 is not like 2024-01-31
			(letters(l.text) == letters(before) || isDate(l.text) && isDate(before)) {
			return true
		}
	}
	return false
}
