package dataset

import (
	"fmt"
	"slices"
)

// rangeMargin is how far a number may lie outside the training range without a warning, as a
// fraction of that range: new data exceed the extremes of any sample a little.
const rangeMargin = 0.25

// The bounds of a WarningLog.
const (
	maxWarnings         = 10
	maxWarningsPerField = 3
)

// WarningLog collects the warnings of many records. It keeps the first three of each column, ten
// in all, and counts the rest. The zero value is empty.
type WarningLog struct {
	kept     []Warning
	perField map[string]int
	omitted  int
}

// Add adds the warnings of a record.
func (l *WarningLog) Add(warnings ...Warning) {
	for _, w := range warnings {
		if len(l.kept) == maxWarnings || l.perField[w.Field] == maxWarningsPerField {
			l.omitted++
			continue
		}
		if l.perField == nil {
			l.perField = map[string]int{}
		}
		l.perField[w.Field]++
		l.kept = append(l.kept, w)
	}
}

// Warnings returns the warnings that were kept, then one that counts the others, if any.
func (l *WarningLog) Warnings() []Warning {
	out := slices.Clone(l.kept)
	if l.omitted > 0 {
		out = append(out, Warning{Field: "data", File: out[0].File, Message: plural(l.omitted, "more warning") + " not shown"})
	}
	return out
}

// warnRow adds a warning about a column of the current row. Training records get none: the fit
// is made of them.
func (c *csvCoder) warnRow(col *csvColumn, format string, args ...any) {
	if c.training {
		return
	}
	w := Warning{Field: "data.columns." + col.Name, File: c.rows.src.name, Line: c.rows.line}
	w.Message = fmt.Sprintf("column %q: ", col.Name) + fmt.Sprintf(format, args...)
	c.rowWarnings = append(c.rowWarnings, w)
}

// checkNumber warns of a number that is far outside the training range, or whose notation was
// assumed. Models that do not store the range have 0 for both of its ends.
func (c *csvCoder) checkNumber(col *csvColumn, field string, v float64) {
	if written := &c.rows.columns[col.at]; written.Assumed == field && c.rows.src.path == newRecordsPath {
		c.warnRow(col, "%q was read with decimals; set data.decimal if its sign separates thousands", field)
	}
	margin := float64(rangeMargin * (col.High - col.Low))
	if (col.Low != 0 || col.High != 0) && (v < col.Low-margin || v > col.High+margin) {
		c.warnRow(col, "%s is outside the training range, %s to %s; check its unit and number format", plainNumber(v), plainNumber(col.Low), plainNumber(col.High))
	}
}

// plainNumber formats a number without an exponent, unless it is extreme.
func plainNumber(v float64) string { return fmt.Sprintf("%.12g", v) }

// mostlyUnknown returns a message if more than half of the tokens are unknown, or "".
func mostlyUnknown(unknown, tokens int64) string {
	if 2*unknown <= tokens {
		return ""
	}
	return fmt.Sprintf("%d of %d tokens are not in the vocabulary; check the language and encoding of the text", unknown, tokens)
}
