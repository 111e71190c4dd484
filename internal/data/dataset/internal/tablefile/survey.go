package tablefile

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// This file determines the unit of a column and the day/month order of its dates. It scans the whole table, so that all
// splits get the same result. The scan happens only when a field cannot be read without it.

// scan makes a separate pass over the table, and passes each row to the callback until the callback returns false. It
// ignores errors, which the main pass will report.
func (r *Row) scan(see func(row *Row) bool) {
	if r.rescan != nil {
		r.rescan(len(r.Names), see)
	}
}

// expectUnits sets the unit of each column to the unit that it had in the training set.
func (r *Row) expectUnits(wanted []shard.Column) {
	byName := firstByName(wanted)
	for at, name := range r.Names {
		if trained := byName[name]; trained != nil && trained.Type != "" {
			c := &r.Columns[at]
			c.setUnit(trained.Unit)
			if r.rescan == nil {
				c.inMemory, c.expected = true, trained.Decimal
			}
		}
	}
}

func (c *Column) setUnit(unit string) {
	c.unitKnown = true
	if cell.IsMeasure(unit) {
		c.Unit = unit
	}
}

// findUnit determines the unit of the given column, if it is still unknown and the given field has a unit, as in "3
// kg". This takes a scan of the table, which also determines the units of other numeric columns where it can.
func (r *Row) findUnit(at int, field string) {
	r.Columns[at].Rules = r.Options.Rules
	if r.Columns[at].unitKnown || !cell.IsQuantity(field) {
		return
	}
	units, ended := make([]cell.Units, len(r.Columns)), true
	r.scan(func(row *Row) bool {
		for i := range units {
			if r.Columns[i].unitKnown || units[i].Done() || i != at && !r.Columns[i].isNumber {
				continue
			}
			if field := row.Field(i); !r.Options.noNumber(field) && !slices.Contains(r.Options.MissingWords, field) {
				units[i].See(field)
			}
		}
		ended = !units[at].Done()
		return ended
	})
	for i := range units {
		if c := &r.Columns[i]; !c.unitKnown && (i == at || c.isNumber) && (ended || units[i].Done()) {
			c.Units = units[i]
			c.setUnit(units[i].Unit())
		}
	}
}

// Read parses a field's text as a number, using the number format of the given column. Unlike Parse, it returns the
// parser's error unchanged.
func (r *Row) Read(at int, field string) (float64, error) {
	r.findUnit(at, field)
	return r.Columns[at].read(field)
}

// inUnit reports whether field is a number followed or preceded by the unit of its column.
func (r *Row) inUnit(at int, field string) bool {
	r.findUnit(at, field)
	return r.Columns[at].InUnit(field)
}

// IsTrainingFile reports whether the rows come from the training file, even if they are held out for validation or
// testing.
func (r *Row) IsTrainingFile() bool { return r.isTraining }

// DateOrder scans the dates in a column to determine the order of day and month. If the dates are inconclusive or
// contradictory, it returns expected, which may be "".
func (r *Row) DateOrder(at int, expected string) string {
	var order cell.DateOrder
	r.scan(func(row *Row) bool { return order.See(row.Field(at), expected) })
	return order.Settle(expected)
}

// PartsOfYear handles a time that is given in two columns, one of which is the year. It scans the table to find out
// whether the other column holds months, quarters or weeks. For any other number of columns, the result is empty.
func (r *Row) PartsOfYear(at []int) *cell.Parts {
	parts := new(cell.Parts)
	if len(at) == 2 && r.Options.Rules.LocalSpellings() {
		parts.Names = [2]string{r.Names[at[0]], r.Names[at[1]]}
		r.scan(func(row *Row) bool { return parts.See(row.Join(at)) })
	}
	return parts
}
