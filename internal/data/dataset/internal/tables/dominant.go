package tables

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
)

const (
	// minDeviations is how far a value must be from the mean of the column's other values to count as a dominant
	// outlier. The unit is the standard deviation of those other values.
	minDeviations = 10
	// A single outlier gets a warning if it accounts for more than this fraction of its column's variance. The
	// threshold is higher for inputs, where long tails are common and do less harm.
	targetFraction, inputFraction = 0.5, 0.9
	maxDominatedInputs            = 3
)

// warnDominant warns if a single outlier accounts for most of a column's variance. It checks targets in every split,
// and inputs only in the training set. Inputs that are encoded by their quantile are exempt.
func (w *warner) warnDominant(col *csvColumn, trained bool) {
	// Skip columns with only two distinct values, which are flags.
	if col.Type != core.ColNumber || col.Present < core.MinRows || col.SecondMax <= col.Min {
		return
	}
	v, count := col.Max, col.MaxCount
	if col.Mean-col.Min > col.Max-col.Mean {
		v, count = col.Min, col.MinCount
	}
	n := float64(col.Present)
	// own is the amount by which the column's sum of squared deviations would shrink without the outlier v.
	own := float64(math.Pow(v-col.Mean, 2)*n) / (n - 1)
	if count > 1 || float64(own*n) < float64(minDeviations*minDeviations*(col.M2-own)) {
		return
	}
	var effect string
	switch target := IsTarget(w.Opts, col.Name); {
	case target && own > float64(targetFraction*col.M2) && trained:
		effect = "it outweighs all other rows in training"
	case target && own > float64(targetFraction*col.M2):
		effect = "it dominates the measured error"
	case trained && own > float64(inputFraction*col.M2) && len(col.Quantiles) == 0 && w.dominated < maxDominatedInputs:
		effect = "the model can hardly tell the other values apart"
		w.dominated++
	default:
		return
	}
	w.warn("columns."+col.Name, "the outlier %s makes up %.0f %% of the column's variance, so %s. If it is a total or a mistake, remove "+
		"its row",
		plainNumber(v), math.Floor(100*min(own/col.M2, 1)), effect)
}
