package profile

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// maxMixed is the largest number of different units for which a column gets the warning about mixed units. With more,
// the suffixes are probably parts of codes or addresses.
const maxMixed = 4

func (c *collector) units() *cell.Units {
	if c.config.Units == nil {
		return new(cell.Units)
	}
	return c.config.Units(c.at)
}

// isCodeLetter reports whether a one-letter suffix is more likely part of a code, such as the seat 12B, than a unit.
func isCodeLetter(unit string) bool {
	return len(unit) == 1 && !strings.Contains("KLMVWdghklmstwxy", unit)
}

// isQuantities reports whether the column holds times or numbers with a unit, and has too many distinct values to be
// categorical. At most 5% of its numbers may lack the unit, because a bare 800 among 1.5k and 2k is not in thousands.
func (c *column) isQuantities(distinct int64) bool {
	return 20*c.quantities >= 19*c.numbers.Present && c.notNumbers.few(c.quantities) && distinct-int64(len(c.notNumbers.examples)) > fewValues &&
		(c.numbers.Fraction || !isCodeLetter(c.units().Unit()))
}

// warnUnits warns about quantities that are not read as numbers, and about times that may be misread.
func (c *column) warnUnits(t *Table, out Column) {
	names := c.units().Names()
	switch inferred := c.config.Types[c.name] == "" && out.Type != Number && out.Type != Date; {
	case c.target && out.Unit == cell.HoursMinutes && c.fraction(func(v string) bool { return len(v) <= len("18:53") }) > 0:
		t.warn(c.name, "times such as 3:45 are read as hours and minutes; write 0:03:45 for minutes and seconds")
	case !inferred || c.name == "" || out.Distinct <= fewValues:
	case c.target && c.isQuantities(out.Distinct) && !c.check(Number, out.Distinct).Rejected:
		t.warn(c.name, "the target's %d different values are treated as classes, although they look like measurements. Use %s to predict a "+
			"number in %s",
			out.Distinct, remedy.Column(c.name, "number"), cell.UnitName(c.units().Unit()))
	case len(names) > 1 && len(names) <= maxMixed && !slices.ContainsFunc(names, isCodeLetter):
		for i, name := range names {
			names[i] = cell.UnitName(name)
			if name == "" {
				names[i] = "none"
			}
		}
		t.warn(c.name, "the column is not read as numbers, because it mixes units (%s); convert all values to one unit", strings.Join(names, ", "))
	}
}
