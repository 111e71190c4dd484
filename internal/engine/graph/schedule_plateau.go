package graph

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

// plateau is the schedule that lowers the learning rate when evaluations stop improving.
type plateau struct {
	gamma, end float64
}

func plateauKind() scheduleKind {
	fields := append(watchFields(2, "lowers the rate"),
		schema.Number("gamma", 0.1, "the factor by which each drop multiplies the learning rate").Over(0).Under(1),
		schema.Number("end", 0, "the lowest learning rate, as a fraction of `lr`").AtLeast(0).AtMost(1))
	return scheduleKind{
		Entry: scheduleEntry("plateau", "the rate is multiplied by gamma whenever the evaluations stop improving", fields...),
		fit: func(a schema.Args, _ int) schedule {
			return plateau{gamma: a.Float("gamma"), end: a.Float("end")}
		},
	}
}

// Factor always returns 1, because this schedule depends on evaluations and not on time. AfterDrops gives the actual
// factor.
func (plateau) Factor(int, int) float64 { return 1 }

// AfterDrops returns the learning rate factor after the rate has been lowered n times.
func (s plateau) AfterDrops(n int) float64 { return max(detmath.Power(s.gamma, n), s.end) }
