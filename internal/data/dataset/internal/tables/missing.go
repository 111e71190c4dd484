package tables

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// noNumber reports whether field is a common marker such as "N/A" that counts as missing in a numeric, date or vector
// column. These markers apply only if the job keeps the default missing_words.
func (o *CSV) noNumber(field string) bool {
	return o.usualMissing && tablefile.NoNumber(field, o.rules())
}

// isMissing reports whether the current row has no value in the column with the given index and type. An empty list
// counts as a value, except in a vector column.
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

// targetWeight returns the loss weight of a named target in the current row. The weight is 0 if the target is missing.
// Otherwise it is read from the mask column, whose index is the last argument. If that index is -1, the weight is 1.
func targetWeight(rows *tablefile.Rows, at int, kind string, mask int) (float64, error) {
	if isMissing(rows, at, kind) {
		return 0, nil
	}
	return rows.MaskWeight(mask)
}

// IsInvalid reports whether a field should count as missing because it does not match its column's type. This applies
// to any unparsable field in a column listed in o.Coerce, and to spreadsheet errors such as #DIV/0! if the job accepts
// missing values.
//
// A number with a unit is reported as invalid. A caller that knows the column's unit must check for that case itself.
func IsInvalid(o *CSV, name, field string) bool {
	switch {
	case strings.HasPrefix(field, "#") && o.Missing != "error" && cellError().MatchString(field):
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

// skipsRow reports whether a labeled row is dropped when it has no value in the named column.
func (o *CSV) skipsRow(name string) bool {
	if o.Missing == "error" && !o.SkipUnlabeled || o.unlabelled || o.isSeries {
		return false
	}
	if IsTarget(o, name) {
		return o.output(name).Target == "" // A missing named target is masked out of the loss instead of dropping the row.
	}
	return o.Missing == "drop"
}

// incomplete reports whether the current row must be dropped because a required value is missing. It attributes the
// dropped row to the first such column.
func (c *RowEncoder) incomplete() bool {
	for _, col := range c.required {
		if isMissing(c.Rows, col.At, col.Type) {
			col.AddDropped(c.Rows.Line)
			return true
		}
	}
	return false
}

// checkMissing is called for a missing value in the named column. It returns nil if the job allows that, and otherwise
// an error that suggests a remedy.
func checkMissing(o *CSV, rows *tablefile.Rows, name, field string) error {
	what, others := "column", remedy.Set("data.missing", "median")+" (or mean, zero or drop)"
	switch {
	// A missing text in a named input is simply a text with no tokens.
	case len(o.Inputs) > 0 && ColumnType(o, name) == core.ColText:
		return nil
	case o.Missing == "error" && rows.NoRecord() != "":
		return rows.Source.LineErrorf(rows.Line, "column %q is missing (%q); remove the line if it %s", name, field, rows.NoRecord())
	case o.unlabelled && (o.Missing == "error" || o.Missing == "drop"):
		return rows.Source.LineErrorf(rows.Line, "column %q is missing (%q); fill it in, because the model was not trained on records that lack it", name, field)
	case IsTarget(o, name) && rows.Columns[slices.Index(rows.Names, name)].Feature == core.ColCategory:
		return rows.Source.LineErrorf(rows.Line, "target %q is missing. %s; to skip such rows, use %s", name, unlabeled, remedy.Set("data.missing", "drop"))
	case IsTarget(o, name) && !o.isSeries:
		what, others = "target", remedy.Set("data.missing", "median")+" (or mean or zero) to skip only such rows"
	case name == o.Weight:
		what, others = "weight", remedy.Set("data.missing", "drop")
	case o.Missing != "error":
		return nil
	}
	if o.isSeries {
		others = remedy.Set("data.missing", "drop") + " (or last, mean or zero)"
	}
	if field != "" && ColumnType(o, name) != core.ColNumber {
		others += fmt.Sprintf(`; if %q is a value, use %s`, field, remedy.Set("data.missing_words", []string{""}))
	}
	return rows.Source.LineErrorf(rows.Line, "%s %q is missing (%q); fill it in, or use %s", what, name, field, others)
}

// MeansMissing reports whether field denotes a missing value in a column of type typ.
func MeansMissing(o *CSV, typ, field string) bool {
	return slices.Contains(o.MissingWords, field) || (typ == core.ColNumber || typ == core.ColDate || typ == core.ColVector) && o.noNumber(field) ||
		typ == core.ColVector && cell.IsEmptyList(field)
}

// minEmptiedRows is the number of rows that must lack a value before a column gets a warning, if that column may have
// been sparse in training too. Those rows must also make up core.MinEmptiedFraction of all rows so far. The thresholds
// are high because the manifest does not record how many training values were missing.
const minEmptiedRows = 50

// warnOfGap warns about a missing input value outside the training set. Unless the manifest proves that the column was
// always filled in training, it warns only when nearly all rows lack the value. Forecasts are exempt because their
// future rows are expected to have gaps, and anomaly scores are exempt because they report missing values themselves.
func (c *RowEncoder) warnOfGap(col *csvColumn) {
	o := c.Opts
	if c.training || o.isSeries || o.scoresAnomalies() {
		return
	}

	recordsGaps := o.rules().RecordsGaps() || o.MissingIndicator && isDense(col.Type) && !col.Token
	var kind finding.Kind
	switch {
	case recordsGaps && !col.Optional && !col.Indicator: // The column was never missing in training.
		kind = finding.NewGap
		c.warnRow(col, "the value is missing, although it was never missing in training")
	case col.Missing >= minEmptiedRows && float64(col.Missing) >= core.MinEmptiedFraction*float64(c.rowsSeen):
		kind = finding.Emptied
		c.warnRow(col, "the value is missing in %d of the first %d rows; if it was usually filled in the training rows, these predictions may be unreliable, so fill it in", col.Missing, c.rowsSeen)
	default:
		return
	}
	c.gapWarnings++
	c.RowWarnings[len(c.RowWarnings)-1].Kind = kind // core.WarningLog uses the kind to aggregate these warnings.
}
