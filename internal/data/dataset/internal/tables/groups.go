package tables

import (
	"context"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
)

// A group is a set of rows with the same value in one column, such as the visits of a patient or the invoices of a
// vendor. If the group explains the target, a random split tests how well a model recalls the groups that it knows. That
// is the right question for vendors and the wrong one for patients, and the data do not show which of them they hold.
// This file therefore only finds such columns. It changes no split, and never looks at a column's name.

const (
	// minGroups is the number of repeated values from which a column counts as groups, rather than as a few categories.
	minGroups = 10
	// The groups must explain the fraction minGroupEffect of the target's variance, and minGroupJump of it beyond what
	// the neighboring values explain. The second is lower because ids are often numbered by region or by time.
	minGroupEffect, minGroupJump = 0.2, 0.1
	// maxFollowedGroups limits the memory for one column. Only the values that occur first are followed.
	maxFollowedGroups = 4096
	// targetWidth is the length of the one-hot vector of a class. Further classes share its elements.
	targetWidth = 8
)

// Groups describes a column whose values repeat and explain much of the target.
type Groups struct {
	Column string // Column is empty if the table has no such column.
	Values int    // Values is the number of distinct values, counted up to a few thousand.
}

// CanHoldOut reports whether the column has enough values to test a model on a fifth of them.
func (g Groups) CanHoldOut() bool { return g.Values >= 20 }

// targetSums holds the sums of the targets of some rows, and of their squares. A number uses the first element of sum,
// and a class is a one-hot vector.
type targetSums struct {
	rows, squares float64
	sum           [targetWidth]float64
}

func (s *targetSums) add(other *targetSums) {
	s.rows += other.rows
	s.squares += other.squares
	for i, v := range other.sum {
		s.sum[i] += v
	}
}

// variance returns the sample variance of the targets. It needs at least two rows.
func (s *targetSums) variance() float64 {
	deviations := s.squares
	for _, v := range s.sum {
		deviations -= v * v / s.rows
	}
	return deviations / (s.rows - 1)
}

// distance returns an unbiased estimate of the squared distance between the mean targets of two groups.
func (s *targetSums) distance(other *targetSums) float64 {
	squared := -s.variance()/s.rows - other.variance()/other.rows
	for i := range s.sum {
		d := s.sum[i]/s.rows - other.sum[i]/other.rows
		squared += float64(d * d)
	}
	return squared
}

// groupColumn holds the targets for each value of one column.
type groupColumn struct {
	typedColumn
	name string
	// groups has the number as its key if the values have an order, and otherwise a hash.
	groups map[float64]*targetSums
}

// effect returns the fraction of the target's variance that the column explains. It returns 0 unless the column has
// many groups, and their targets differ by much more than chance explains.
//
// A measurement such as age repeats and explains the target too, but a model can infer a new age from the ages next to
// it. So each group is compared with the next one, which differs little for a measurement and much for an id.
func (c *groupColumn) effect(classes int) float64 {
	var all targetSums
	var repeated []*targetSums
	for _, key := range slices.Sorted(maps.Keys(c.groups)) {
		all.add(c.groups[key])
		if c.groups[key].rows > 1 {
			repeated = append(repeated, c.groups[key])
		}
	}
	// With about one value for each class, the column is only another spelling of the target.
	if len(repeated) < max(minGroups, 2*classes) || all.variance() <= 0 {
		return 0
	}

	var explained, jumps float64
	for i, g := range repeated {
		explained += float64(g.rows * (all.variance() - g.variance()))
		if i > 0 {
			jumps += math.Sqrt(g.rows*repeated[i-1].rows) * g.distance(repeated[i-1]) / 2
		}
	}

	// If the groups explained nothing, jumps would have a standard error of about sqrt(3 * groups) variances.
	chance, total := 4*math.Sqrt(3*float64(len(repeated)))/all.rows, all.rows*all.variance()
	if explained/total < minGroupEffect || jumps/total < max(minGroupJump, chance) {
		return 0
	}
	return explained / total
}

// groupTest finds the columns whose groups explain the first target. It includes the columns that the model does not
// read, because a model can also recognize a patient by age, height and the like.
type groupTest struct {
	target  typedColumn
	columns []*groupColumn
	limit   int            // the number of values to follow in each column
	classes map[uint64]int // the index of each class, by its fingerprint
	origin  *float64       // the first numeric target, which is subtracted from all of them to keep the sums accurate
}

func newGroupTest(o *CSV, names []string) *groupTest {
	target := ClassTarget(o)
	t := &groupTest{target: typedColumn{slices.Index(names, target), ColumnType(o, target)}, classes: map[uint64]int{},
		limit: min(maxFollowedGroups, maxHeldCells/targetWidth/len(names))}
	if t.target.at < 0 || t.target.kind != core.ColNumber && t.target.kind != core.ColCategory {
		return t
	}

	kinds := []string{core.ColNumber, core.ColCategory, core.ColID, core.ColText, core.ColIgnore}
	for at, name := range names {
		if kind := ColumnType(o, name); slices.Contains(kinds, kind) && name != "" && name != o.Weight && !IsTarget(o, name) {
			t.columns = append(t.columns, &groupColumn{typedColumn{at, kind}, name, map[float64]*targetSums{}})
		}
	}
	return t
}

// add counts the current row in its group of each column.
func (t *groupTest) add(rows *tablefile.Rows) {
	if len(t.columns) == 0 {
		return
	}
	y, ok := t.targetOf(rows)
	if !ok {
		return
	}

	t.columns = slices.DeleteFunc(t.columns, func(c *groupColumn) (isMeasurement bool) {
		key, isNumber := rows.Plain(c.at)
		switch {
		case isNumber && c.kind != core.ColCategory && c.kind != core.ColID:
			isMeasurement = key != math.Trunc(key)
		case isMissing(rows, c.at, core.ColCategory):
			return false
		case c.kind == core.ColNumber: // The number has a unit or separators, or it is invalid.
			if key = cellOf(rows, c.at, c.kind).Number; math.IsNaN(key) {
				return false
			}
			isMeasurement = key != math.Trunc(key)
		default:
			key = float64(cellOf(rows, c.at, core.ColCategory).Print)
		}

		if c.groups[key] == nil && len(c.groups) < t.limit {
			c.groups[key] = &targetSums{}
		}
		if g := c.groups[key]; g != nil {
			g.add(&y)
		}
		return isMeasurement
	})
}

// targetOf returns the sums of the current row alone. ok is false if the row has no valid target.
func (t *groupTest) targetOf(rows *tablefile.Rows) (y targetSums, ok bool) {
	value := cellOf(rows, t.target.at, t.target.kind)
	if t.target.kind == core.ColNumber {
		if math.IsNaN(value.Number) {
			return y, false
		}
		if t.origin == nil {
			t.origin = new(value.Number)
		}
		v := value.Number - *t.origin
		return targetSums{rows: 1, squares: v * v, sum: [targetWidth]float64{v}}, true
	}

	if value.Print == 0 {
		return y, false
	}
	if _, known := t.classes[value.Print]; !known {
		t.classes[value.Print] = len(t.classes)
	}
	y.rows, y.squares = 1, 1
	y.sum[t.classes[value.Print]%targetWidth] = 1
	return y, true
}

// isGroups reports whether the named column has groups that explain much of the target.
func (t *groupTest) isGroups(name string) bool {
	return slices.ContainsFunc(t.columns, func(c *groupColumn) bool { return c.name == name && c.effect(len(t.classes)) > 0 })
}

// FindGroups returns the column whose groups explain the most of the first target, if they explain much of it. It
// prefers a column that has enough values to hold some out.
func FindGroups(ctx context.Context, o *CSV, e *core.Env, whole core.Split) (found Groups, err error) {
	var t *groupTest
	o = WithDefaults(o)
	err = csvSource{o, e, whole}.eachCounted(ctx, func(rows *tablefile.Rows) error {
		if t == nil {
			t = newGroupTest(o, rows.Names)
		}
		if len(t.columns) == 0 {
			return io.EOF
		}
		t.add(rows)
		return nil
	})
	if err != nil || t == nil {
		return found, err
	}

	best := 0.0
	for _, c := range t.columns {
		groups, rank := Groups{c.name, len(c.groups)}, c.effect(len(t.classes))
		// In a panel of states by year, the years may explain more, but only the states are enough to be measured.
		if rank > 0 && groups.CanHoldOut() {
			rank++
		}
		if rank > best {
			found, best = groups, rank
		}
	}
	return found, nil
}
