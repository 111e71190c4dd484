package tables

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

// This file encodes categories, dates and vectors, and handles values that are written differently than in the training
// set.

// encodeWord encodes a category, an id or a class label. Outside the training set, it corrects an unknown word, with a
// warning, if exactly one known word differs from it only in case and spacing. Under the oldest parsing rules, it does
// so only where the unknown word would otherwise be an error.
func (c *RowEncoder) encodeWord(col *csvColumn, v encoder.Value) encoder.Result {
	r := c.encode(col, v)
	if c.training || v.Missing || !r.Invalid && int(r.Index) < len(col.Categories) {
		return r
	}
	if refused := r.Invalid && (c.Opts.Unknown == "error" || IsTarget(c.Opts, col.Name)); !refused && !c.Opts.rules().LooseCategories() {
		return r
	}
	if col.similar == nil {
		col.similar = cell.NewSimilar(col.Categories, cell.Fold)
	}
	at := col.similar.Find(v.Text)
	if at < 0 {
		return r
	}
	c.warnRow(col, "%q is read as %q", wording.Clip(v.Text), wording.Clip(col.Categories[at]))
	return c.encode(col, encoder.Value{Text: col.Categories[at]})
}

// encodeVector encodes a vector that is not missing.
func (c *RowEncoder) encodeVector(col *csvColumn, field string) error {
	r := c.encode(col, encoder.Value{Text: field})
	if r.Err != nil {
		return c.Rows.Source.LineErrorf(c.Rows.Line, "column %q: %q %v; correct it", col.Name, wording.Clip(field), r.Err)
	}
	col.Present++
	c.checkRange(col, r.Extreme)
	return nil
}

// parseDate parses field and returns the date in seconds since 1970. The order of day and month comes from the other
// dates in the same column if they reveal it, otherwise from the training set, and otherwise from the job.
func (c *RowEncoder) parseDate(col *csvColumn, field string) (float64, error) {
	expected := cmp.Or(col.Order, c.Opts.Dates)
	order, known := c.dateOrders[col.At]
	dates := cell.Dates(c.Opts.rules())
	dates.NoCompactClock = col.Unit == encoder.UnixTime
	seconds, zone, err := dates.ZonedDate(field, cmp.Or(order, expected))
	if !known && (errors.Is(err, cell.ErrDateOrder) || expected != "" && !c.Rows.IsTrainingFile() && dependsOnOrder(field)) {
		seconds, zone, err = dates.ZonedDate(field, c.findDateOrder(col, expected))
	}
	if err == nil {
		return c.inTrainedZone(col, field, seconds, zone), nil
	}
	advice := "write it as 2024-01-31"
	if errors.Is(err, cell.ErrDateOrder) && c.Rows.Source.Field != datafile.NewRecords && c.records == nil {
		advice = "use " + remedy.Set("data.dates", "dmy") + " or " + remedy.Set("data.dates", "mdy")
	} else if errors.Is(err, cell.ErrDateOrder) {
		advice += ", or use " + remedy.Set("data.dates", "dmy") + " or " + remedy.Set("data.dates", "mdy")
	}
	return 0, c.Rows.Source.LineErrorf(c.Rows.Line, "column %q: %q %v; %s", col.Name, wording.Clip(field), err, advice)
}

// These are the allowed values of the job field data.zones.
const (
	NoZone = "none"
	UTC    = "utc"
)

// inTrainedZone converts a Unix time to the time zone convention of the training set. If the training times were local,
// it returns the wall-clock time of the field. It warns if the field does not follow the training set's convention.
func (c *RowEncoder) inTrainedZone(col *csvColumn, field string, seconds float64, zone cell.Zone) float64 {
	switch trained := c.Opts.Zones[col.Name]; {
	// Warn about a UTC time only if the model uses the hour, because Go represents a plain date as midnight UTC.
	case trained == NoZone && zone.Given && zone.Offset == 0 && slices.Contains(col.Calendar, "hour_sin"):
		c.warnZone(col, field, "is in UTC, but the model was trained on local times; convert it to local time, unless that is UTC")
	case trained == NoZone:
		return seconds + float64(zone.Offset)
	case trained == UTC && !zone.Given && strings.Contains(field, ":"):
		c.warnZone(col, field, "has no zone and is read as UTC, but the model was trained on times with zones; add its UTC offset")
	}
	return seconds
}

// warnZone adds a time zone warning to the current row. It also remembers the column's first such warning for the
// summary of the split.
func (c *RowEncoder) warnZone(col *csvColumn, field, problem string) {
	c.warnRow(col, "%q %s", wording.Clip(field), problem)
	if col.otherZone == "" {
		col.otherZone = fmt.Sprintf("%q %s", wording.Clip(field), problem)
	}
}

// dependsOnOrder reports whether field is a date whose meaning or validity depends on the order of day and month, such
// as 01/02/2024 or 31/01/2024.
func dependsOnOrder(field string) bool {
	var t cell.Times
	_, err := t.Read(field)
	return err == nil && (t.Settle("", "") != nil || t.Order() != "")
}

// findDateOrder scans a column to determine the order of day and month, and caches the result. It warns if the order
// differs from the expected one.
func (c *RowEncoder) findDateOrder(col *csvColumn, expected string) (order string) {
	if c.records == nil {
		order = c.Rows.DateOrder(col.At, expected)
	} else {
		order = c.dateOrderOfValues(col.Name, expected)
	}
	if expected != "" && order != expected {
		c.warnRow(col, "its dates are written and read in the order %s, although the training set uses %s", order, expected)
	}
	if c.dateOrders == nil {
		c.dateOrders = map[int]string{}
	}
	c.dateOrders[col.At] = order
	return order
}

// dateOrderOfValues determines the order of day and month in the named column when the records are Go values. If the
// dates do not reveal the order, it returns the expected order that it was given.
func (c *RowEncoder) dateOrderOfValues(name, expected string) string {
	var order cell.DateOrder
	for record := range c.records {
		row, _ := record.(map[string]any)
		if field, _ := c.Rows.Renamed(row, c.Rows.Names)[name].(string); !order.See(field, expected) {
			break
		}
	}
	return order.Settle(expected)
}

// typeName returns a description of a column's type for use in messages. It includes the column's unit if there is one.
func typeName(kind, unit string) string {
	if cell.IsMeasure(unit) {
		return kind + " in " + cell.UnitName(unit)
	}
	return kind
}

// canonicalField returns the current row's field in the given column. If the field holds a JSON object and is not a
// target, the object is normalized, for example by sorting its keys, so that equal objects have equal text.
func canonicalField(rows *tablefile.Rows, at int) string {
	field := rows.Field(at)
	if rows.Options.Rules.MembersAreColumns() {
		if text := textfile.Canonical(field); text != field && !slices.Contains(rows.Options.Targets, rows.Names[at]) {
			return text
		}
	}
	return field
}
