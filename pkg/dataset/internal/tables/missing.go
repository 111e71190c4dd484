package tables

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
)

// noNumber reports whether a field is missing among numbers, dates or vectors, although it is not one of the job's words.
func (o *CSV) noNumber(field string) bool {
	return o.usualMissing && tablefile.NoNumber(field, o.rules())
}

// isMissing reports whether field at of the row has no value. An empty list is a value, except among vectors.
func isMissing(rows *tablefile.Rows, at int, kind string) bool {
	if kind == core.ColNumber && rows.HasNumber(at) {
		return false
	}
	field := rows.Field(at)
	if (kind == core.ColDate || kind == core.ColVector) && rows.Options.UsualMissing && tablefile.NoNumber(field, rows.Options.Rules) || kind == core.ColVector && cell.IsEmptyList(field) {
		return true
	}
	return rows.Missing(at, field) && (field != "" || kind != core.ColList)
}

// targetWeight returns the weight of a named target in the row: 0 if it is missing, else the value
// of its mask, which is field mask or -1.
func targetWeight(rows *tablefile.Rows, at int, kind string, mask int) (float64, error) {
	if isMissing(rows, at, kind) {
		return 0, nil
	}
	return rows.MaskWeight(mask)
}

// IsInvalid reports whether a field counts as missing because it is not of the type of its column: any
// such field of a coerced column, and the error of a spreadsheet's formula if the job accepts missing
// values. A quantity is invalid, unless the caller knows that it is in the unit of the column.
func IsInvalid(o *CSV, name, field string) bool {
	switch {
	case strings.HasPrefix(field, "#") && o.Missing != "error" && cellError.MatchString(field):
		return ColumnType(o, name) == core.ColNumber || ColumnType(o, name) == core.ColDate
	case !slices.Contains(o.Coerce, name):
		return false
	case ColumnType(o, name) == core.ColDate:
		_, err := cell.Dates(o.rules()).Date(field, "")
		return errors.Is(err, cell.ErrNotDate)
	}
	v, err := (&cell.Numbers{Rules: o.rules()}).Read(field)
	return errors.Is(err, cell.ErrNotNumber) || errors.Is(err, cell.ErrRange) || v-v != 0
}

// skipsRow reports whether a labelled row is left out if a column has no value in it.
func (o *CSV) skipsRow(name string) bool {
	if o.Missing == "error" && !o.SkipUnlabeled || o.unlabelled || o.echo {
		return false
	}
	if IsTarget(o, name) {
		return o.output(name).Target == "" // named targets are masked instead
	}
	return o.Missing == "drop"
}

// incomplete reports whether the row is left out, and counts it for the first column without a value.
func (c *RowEncoder) incomplete() bool {
	for _, col := range c.required {
		if isMissing(c.Rows, col.At, col.Type) {
			col.AddDropped(c.Rows.Line)
			return true
		}
	}
	return false
}

// checkMissing returns an error if the column may not have a missing value.
func checkMissing(o *CSV, rows *tablefile.Rows, name, field string) error {
	what, others := "column", remedy.Set("data.missing", "median")+" (or mean, zero or drop)"
	switch {
	case len(o.Inputs) > 0 && ColumnType(o, name) == core.ColText: // a text of no tokens
		return nil
	case o.Missing == "error" && rows.NoRecord() != "":
		return rows.Source.LineErrorf(rows.Line, "column %q is missing (%q); remove the line if it %s", name, field, rows.NoRecord())
	case o.unlabelled && (o.Missing == "error" || o.Missing == "drop"):
		return rows.Source.LineErrorf(rows.Line, "column %q is missing (%q); fill it in: the model knows no records without it", name, field)
	case IsTarget(o, name) && rows.Columns[slices.Index(rows.Names, name)].Feature == core.ColCategory:
		return rows.Source.LineErrorf(rows.Line, "target %q is missing. %s; to skip such rows, use %s", name, unlabeled, remedy.Set("data.missing", "drop"))
	case IsTarget(o, name) && !o.echo:
		what, others = "target", remedy.Set("data.missing", "median")+" (or mean or zero) to skip only such rows"
	case name == o.Weight:
		what, others = "weight", remedy.Set("data.missing", "drop")
	case o.Missing != "error":
		return nil
	}
	if o.echo {
		others = remedy.Set("data.missing", "drop") + " (or last, mean or zero)"
	}
	if field != "" && ColumnType(o, name) != core.ColNumber {
		others += fmt.Sprintf(`; if %q is a value, use %s`, field, remedy.Set("data.missing_words", []string{""}))
	}
	return rows.Source.LineErrorf(rows.Line, "%s %q is missing (%q); fill it in, or use %s", what, name, field, others)
}

// MeansMissing reports whether a field of a column of a type is a word for a missing value.
func MeansMissing(o *CSV, typ, field string) bool {
	return slices.Contains(o.MissingWords, field) || (typ == core.ColNumber || typ == core.ColDate || typ == core.ColVector) && o.noNumber(field) ||
		typ == core.ColVector && cell.IsEmptyList(field)
}

// minEmptiedRows is how many new rows must lack a column for a warning, if the column may always have been sparse.
const minEmptiedRows = 50

// warnOfGap warns of a missing input in a new record, unless the model has learned from such gaps. Forecasts
// expect gaps in their future rows, and anomaly scores report them in their own way.
func (c *RowEncoder) warnOfGap(col *csvColumn) {
	o := c.Opts
	if c.training || o.echo || o.isScored() {
		return
	}

	recordsGaps := o.rules().RecordsGaps() || o.MissingIndicator && isDense(col.Type) && !col.Token
	var kind finding.Kind
	switch {
	case recordsGaps && !col.Optional && !col.Indicator: // the fit proves that the column was always filled
		kind = finding.NewGap
		c.warnRow(col, "the value is missing, unlike in any training row")
	case col.Missing >= minEmptiedRows && float64(col.Missing) >= core.MinEmptiedFraction*float64(c.rowsSeen):
		kind = finding.Emptied
		c.warnRow(col, "the value is missing in %d of the first %d rows; if it was usually filled in the training rows, these predictions may be unreliable, so fill it in", col.Missing, c.rowsSeen)
	default:
		return
	}
	c.gapWarnings++
	c.RowWarnings[len(c.RowWarnings)-1].Kind = kind // core.WarningLog uses the kind to aggregate these warnings.
}
