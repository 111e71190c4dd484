package nn

import "github.com/lockstep-ml/lockstep/internal/base/detmath"

// plateau lowers the learning rate when evaluations stop improving.
type plateau struct {
	gamma, end float64
}

func plateauKind() scheduleKind {
	fields := append(watchFields(2, "lowers the rate"),
		number("gamma", 0.1, "factor of each drop").above(0).below(1),
		number("end", 0, "the smallest factor").min(0).max(1))
	return scheduleKind{
		Entry: scheduleEntry("plateau", "the rate is multiplied by gamma whenever the evaluations stop improving", fields...),
		fit: func(a Args, _ int) schedule {
			return plateau{gamma: a.Float("gamma"), end: a.Float("end")}
		},
	}
}

// factor returns 1. Evaluations lower the rate: see afterDrops.
func (plateau) factor(int, int) float64 { return 1 }

// afterDrops returns the factor after n drops.
func (s plateau) afterDrops(n int) float64 { return max(detmath.Power(s.gamma, n), s.end) }
