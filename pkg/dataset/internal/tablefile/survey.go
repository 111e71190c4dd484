package tablefile

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// This file finds the unit of a column and the order of its dates. It reads the table again, so that
// all splits get the same result, but only when a field depends on it.

// scan calls see for each row of the table until it returns false. Errors are left to the pass that asks.
func (r *Row) scan(see func(row *Row) bool) {
	if r.rescan != nil {
		r.rescan(len(r.Names), see)
	}
}

// expectUnits gives the columns the units that they have in the training set.
func (r *Row) expectUnits(wanted []shard.Column) {
	byName := firstByName(wanted)
	for at, name := range r.Names {
		if trained := byName[name]; trained != nil && trained.Type != "" {
			c := &r.Columns[at]
			if c.setUnit(trained.Unit); r.rescan == nil {
				c.inMemory, c.expected = true, trained.Decimal
			}
		}
	}
}

func (c *Column) setUnit(unit string) {
	if c.unitKnown = true; cell.IsMeasure(unit) {
		c.Unit = unit
	}
}

// findUnit prepares a column to read a field. It finds its unit at its first quantity, and those of other columns on the way.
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

// Read returns the number that a field of a column holds.
func (r *Row) Read(at int, field string) (float64, error) {
	r.findUnit(at, field)
	return r.Columns[at].read(field)
}

// inUnit reports whether a field is a quantity in the unit of its column.
func (r *Row) inUnit(at int, field string) bool {
	r.findUnit(at, field)
	return r.Columns[at].InUnit(field)
}

// IsTrainingFile reports whether the rows, also if they are held out, are those of the training file.
func (r *Row) IsTrainingFile() bool { return r.fitted }

// DateOrder returns the order of day and month that the dates of a column show. If they show
// none or both, it returns expected, which may be "".
func (r *Row) DateOrder(at int, expected string) string {
	var order cell.DateOrder
	r.scan(func(row *Row) bool { return order.See(row.Field(at), expected) })
	return order.Settle(expected)
}

// PartsOfYear returns what a time of two columns has beside the year. Other times have nothing.
func (r *Row) PartsOfYear(at []int) *cell.Parts {
	parts := new(cell.Parts)
	if len(at) == 2 && r.Options.Rules.LocalSpellings() {
		parts.Names = [2]string{r.Names[at[0]], r.Names[at[1]]}
		r.scan(func(row *Row) bool { return parts.See(row.Join(at)) })
	}
	return parts
}
