package nn

import (
	"math"
	"slices"
)

// Finite reports whether the losses and gradients of the local lanes in the last Gradient are finite.
// If they are not, the bits of Buckets and Stats depend on the instruction set.
func (t *Trainer) Finite() bool { return allFinite(t.tallies) && allFinite(t.maxima) }

// EvalFinite is Finite for the current evaluation and EvalStats.
func (t *Trainer) EvalFinite() bool { return allFinite(t.eval) }

func allFinite[T float32 | float64](values []T) bool {
	return !slices.ContainsFunc(values, func(v T) bool { return math.IsNaN(float64(v)) || math.IsInf(float64(v), 0) })
}
