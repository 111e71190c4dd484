package profile

import (
	"math"
	"regexp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
)

const (
	// minCounted is the number of rows needed to conclude that increasing integers are row numbers. With fewer rows,
	// they could well be measurements in steps of 1.
	minCounted = 50
)

// measureName matches the names of integer columns, such as age or year, by which tables are often sorted. Such columns
// are not row numbers.
var measureName = regexp.MustCompile(`(?i)(^|[^a-z])(age|alter|year|yr|jahr|année|año|month|week|day|date|hour|minute|second|time|timestamp)s?($|[^a-z])`)

// ageName matches the name of a column in which 0, 1, 2, … are not row numbers.
var ageName = regexp.MustCompile(`(?i)^(age|alter)([ _(].*)?$`)

// order tracks whether the numbers in a column are strictly increasing or strictly decreasing.
type order struct {
	seen          bool
	last          float64
	up, down, tie bool
	hasSuccessor  bool // true if some number differs by exactly 1 from the previous one
}

func (o *order) add(v float64) {
	if o.seen && !o.broken() {
		step := v - o.last
		o.up, o.down, o.tie = o.up || step > 0, o.down || step < 0, step == 0
		o.hasSuccessor = o.hasSuccessor || math.Abs(step) == 1
	}
	o.seen, o.last = true, v
}

func (o *order) broken() bool { return o.tie || o.up && o.down }

// followsRows reports whether an input column holds integers that strictly increase or decrease from row to row, and
// that are not years, ages or times.
func (c *column) followsRows() bool {
	n := &c.numbers
	years := n.Min >= 1500 && n.Max <= 2100
	return !c.target && !c.config.KeepSorted && !c.order.broken() && !n.Fraction && n.Present >= minCounted/2 && 10*n.Present >= 9*(c.present+c.missing) &&
		c.quantities == 0 && !years && !measureName.MatchString(c.name)
}

// countsRows reports whether the column's integers are row numbers, possibly with gaps, instead of sorted measurements.
//
// Among n random integers that span a range of r, about n²/(2r) pairs are equal. If several duplicates are expected and
// there are none, the integers are not measurements.
func (c *column) countsRows() bool {
	n := float64(c.numbers.Present)
	return c.followsRows() && n >= minCounted && c.order.hasSuccessor && n*n >= 10*(c.numbers.Max-c.numbers.Min)
}

// keepAnInput prevents a table from being left without inputs. If every input column is ignored, it treats the columns
// that looked like row numbers with gaps as ordinary numbers.
func (p *Profiler) keepAnInput(t *Table) {
	if slices.ContainsFunc(t.Columns, func(c Column) bool { return c.Type != Ignore && !slices.Contains(p.config.Targets, c.Name) }) {
		return
	}
	for at := range p.columns {
		if c := &p.columns[at]; t.Columns[at].Finding == finding.RowNumbers {
			c.order.hasSuccessor = false
			t.Columns[at] = c.describe()
		}
	}
}

// warnOrder adds a warning about a column whose integers follow the order of the rows. The warning states either that
// the column is ignored, or that it may only number the rows. There is no warning if the job sets the column's type.
func (c *column) warnOrder(t *Table, out Column) {
	switch {
	case out.Finding == finding.RowNumbers:
		t.warn(c.name, "the column is ignored, because its integers follow the order of the rows like row numbers; use %s if they are a measurement", remedy.Column(c.name, "number"))
	case out.Type == Number && c.config.Types[c.name] == "" && out.Leak == "" && c.followsRows():
		t.warnOf(finding.Suspect, c.name, "the column's integers follow the order of the rows; use %s if they are only row numbers", remedy.Column(c.name, "ignore"))
	}
}
