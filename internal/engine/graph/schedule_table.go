package graph

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// rateTable is a schedule that is given as a table. It divides the training into equal parts, so it fits a job of any
// length. It lists the learning rate factors of some parts, and interpolates linearly between them.
type rateTable struct {
	length  int
	at      []int
	factors []float64
	// momentum holds the optimizer's momentum for each entry of the table. It is nil if the schedule does not set the
	// momentum.
	momentum []float64
}

func tableKind() scheduleKind {
	return scheduleKind{
		Entry: scheduleEntry("table", "a custom schedule, given as a list of factors for the learning rate. Training is divided into intervals of "+
			"equal length, by default one for each factor",
			schema.Field{Name: "factors", Type: schema.TypeNumbers, Summary: "the factors that multiply the learning rate, in order"}.AtLeast(0).Needed().Nameless(),
			schema.Field{Name: "at", Type: schema.TypeIntegers, Summary: "the index of the interval to which each factor applies. The indexes must " +
				"start at 0 and increase. Intervals in between get linearly interpolated factors"}.AtLeast(0),
			schema.Field{Name: "length", Type: schema.TypeInteger, Summary: "the total number of intervals in the training. If there are more " +
				"intervals than the table covers, the table repeats"}.AtLeast(1),
			schema.Field{Name: "momentum", Type: schema.TypeNumbers, Summary: "a schedule for the optimizer's `momentum` or `beta1`, with one value for each factor"}.Over(0).Under(1)),
		check: checkTable,
		fit: func(a schema.Args, _ int) schedule {
			t := &rateTable{at: a.Ints("at"), factors: a.Floats("factors"), momentum: a.Floats("momentum")}
			for i := len(t.at); i < len(t.factors); i++ {
				t.at = append(t.at, i)
			}
			t.length = cmp.Or(a.Int("length"), t.period())
			return t
		},
	}
}

func checkTable(a schema.Args, path string, errs *schema.Errors) {
	at, parts := a.Ints("at"), len(a.Floats("factors"))
	if !slices.ContainsFunc(a.Floats("factors"), func(f float64) bool { return f > 0 }) {
		errs.Addf(path+".factors", "the schedule has no factor above 0, so nothing would be learned")
	}
	for i, n := range []int{len(at), len(a.Floats("momentum"))} {
		if n > 0 && n != parts {
			errs.Addf(path+[]string{".at", ".momentum"}[i], "this list has %d numbers, but `factors` has %d; give one number for each "+
				"factor", n, parts)
		}
	}
	for i, part := range at {
		if i == 0 && part != 0 || i > 0 && part <= at[i-1] {
			errs.Addf(path+".at", "the list has %d at position %d, but its numbers must begin with 0 and increase", part, i+1)
			return
		}
		parts = part + 1
	}
	if n := a.Int("length"); n > 0 && n < parts {
		errs.Addf(path+".length", "length is %d, but the schedule's factors span %d intervals; raise length to at least that, or remove it",
			n, parts)
	}
}

func (s *rateTable) period() int { return s.at[len(s.at)-1] + 1 }

func (s *rateTable) Factor(t, total int) float64 { return s.lookUp(s.factors, t, total) }

// lookUp returns the value that a column of the table, such as the learning rate factors, has in update t, out of the
// given total number of updates.
func (s *rateTable) lookUp(column []float64, t, total int) float64 {
	total = max(total, 1)
	high, low := bits.Mul64(uint64(min(max(t, 0), total-1)), uint64(s.length))
	quotient, _ := bits.Div64(high, low, uint64(total))
	part := int(quotient) % s.period()
	i, listed := slices.BinarySearch(s.at, part)
	if listed {
		return column[i]
	}
	x := float64(part-s.at[i-1]) / float64(s.at[i]-s.at[i-1])
	return column[i-1] + float64(x*(column[i]-column[i-1]))
}

// momentumOf returns the momentum that schedule s sets for update t, or 0 if the optimizer's own momentum applies.
func momentumOf(s schedule, t, total int) float64 {
	if w, ok := s.(warmup); ok {
		s, t, total = w.then, t-w.n, total-w.n
	}
	if table, ok := s.(*rateTable); ok && len(table.momentum) > 0 {
		return table.lookUp(table.momentum, t, total)
	}
	return 0
}
