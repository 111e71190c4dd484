package tables

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// warnRow adds a warning about one column of the current row. It does nothing for training rows, because these warnings
// describe deviations from the training set.
func (c *RowEncoder) warnRow(col *csvColumn, format string, args ...any) {
	if c.training {
		return
	}
	w := core.Warning{Field: "data.columns." + col.Name, File: c.Rows.Source.Name, Line: c.Rows.Line}
	w.Message = fmt.Sprintf("column %q: ", col.Name) + fmt.Sprintf(format, args...)
	c.RowWarnings = append(c.RowWarnings, w)
}

// warnOfEmptyRow warns if a new record has more than two input columns and all of them are missing. Such a row is
// probably a remark or a line of units.
func (c *RowEncoder) warnOfEmptyRow() {
	for i := range c.Inputs {
		if !isMissing(c.Rows, c.Inputs[i].At, c.Inputs[i].Type) {
			return
		}
	}
	if len(c.Inputs) > 2 {
		c.RowWarnings = append(c.RowWarnings, core.Warning{Field: "data.columns", File: c.Rows.Source.Name, Line: c.Rows.Line,
			Message: "all inputs are missing, so the prediction says nothing about this record"})
	}
}

// checkNumber warns if a number is far outside the training range, or if its decimal separator or unit had to be
// assumed. A model that does not store the training range has 0 for both bounds, which disables the range check.
func (c *RowEncoder) checkNumber(col *csvColumn, v float64) {
	if assumed := c.Rows.Columns[col.At].Assumed; assumed != "" && c.Rows.Source.Field == datafile.NewRecords && assumed == c.Rows.Field(col.At) {
		c.warnRow(col, "%q was read as a decimal number; set data.decimal if its point or comma separates thousands", assumed)
	}
	if written := &c.Rows.Columns[col.At]; written.Bare != "" && written.Bare == c.Rows.Field(col.At) {
		c.warnRow(col, "%s", withoutUnit(written))
	}
	if text, ok := c.given[col.Name].(string); ok {
		c.warnAmbiguous(col, text, v)
	}
	c.checkRange(col, v)
}

// farRanges is how far outside the training range a single value of a wide table must be to get its own warning, in
// multiples of the width of that range.
const farRanges = 10

// checkRange warns if v, which is a number or an element of a vector, lies well outside the column's range in the
// training set.
func (c *RowEncoder) checkRange(col *csvColumn, v float64) {
	if c.Opts.scoresAnomalies() || col.Low == 0 && col.High == 0 || !col.isOutside(v) {
		return
	}

	others := ""
	// With thousands of columns, as in gene expression data, every row has a few values slightly out of range. Warn
	// only about extreme values, or when more than a tenth of the columns are out of range.
	if c.Opts.isOther(col.Name) {
		usual, far := c.others/10, float64(farRanges*(col.High-col.Low))
		isFar := far > 0 && (v < col.Low-far || v > col.High+far) && len(c.RowWarnings)-c.gapWarnings < MaxWarnedColumns
		c.outside++
		if c.outside != usual+1 && !isFar {
			return
		}
		if usual > 0 && c.outside > usual {
			others = fmt.Sprintf(", like the numbers of at least %d other columns", usual)
		}
	}
	c.warnRow(col, "%s is outside the training range, %s to %s%s; check its unit and number format", plainNumber(v), plainNumber(col.Low), plainNumber(col.High), others)
}

// withoutUnit returns the warning for a number without a unit in a column whose other values have one.
func withoutUnit(c *tablefile.Column) string {
	return fmt.Sprintf("%s has no unit, and is read in %s; write it like the training set if that is wrong", c.Bare, cell.UnitName(c.Unit))
}

// plainNumber formats v without an exponent, unless v is very large or very small.
func plainNumber(v float64) string { return fmt.Sprintf("%.12g", v) }

// RangeMargin is how far a number may lie outside the training range without a warning, as a fraction of the width of
// that range. The margin exists because new data normally exceed the extremes of a sample a little.
const RangeMargin = 0.25

func (col *csvColumn) isOutside(v float64) bool {
	margin := float64(RangeMargin * (col.High - col.Low))
	return v < col.Low-margin || v > col.High+margin
}

// WarnOfDurations warns, once per column, if durations are read in the file's own unit instead of seconds. This only
// happens under the parsing rules of release 0.3 and earlier. The warning is attached to the current row.
func (c *RowEncoder) WarnOfDurations() {
	if c.Opts.rules().DurationsInSeconds() {
		return
	}
	for _, name := range c.Rows.Durations() {
		if slices.Contains(c.durations, name) {
			continue
		}
		c.durations = append(c.durations, name)
		columns := slices.Concat(c.Inputs, c.targets)
		if i := slices.IndexFunc(columns, func(col csvColumn) bool { return col.Name == name }); i >= 0 {
			c.warnRow(&columns[i], "its durations are read in the unit of the file, such as nanoseconds or days, as lockstep 0.3 did; "+
				"that must be the unit of the training data. A retrained model converts them to seconds")
		}
	}
}
