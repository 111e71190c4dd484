package detector

import (
	"cmp"
	"math"
	"slices"
)

const (
	// To estimate how the prediction error varies with the predicted value, rows are sorted by that value and divided
	// into at most maxKnots groups of at least minKnotRows rows.
	maxKnots, minKnotRows = 8, 100
	// globalWeight is the weight with which the variance over all rows is mixed into the variance of each group of
	// rows.
	globalWeight = 0.2
	// Residuals above the trimLevel quantile are clipped to that quantile, so that anomalies do not inflate the
	// variance and thereby hide themselves.
	trimLevel = 0.97
	// In a column that mostly has one value, the variance is raised so that the tailLevel quantile of the residuals has
	// a z-score of at most about 1/tailWeight. Otherwise every value but the usual one, such as every holiday, would be
	// an outlier.
	tailLevel, tailWeight = 0.999, 0.5
)

// Knot gives the standard deviation of a feature's prediction error around one predicted value. The deviation varies
// with the value because small amounts usually have small errors.
type Knot struct {
	At        float64 `json:"at"`
	Deviation float64 `json:"deviation"`
}

// residual pairs the actual value of a feature with the value that the model predicted.
type residual struct{ value, expected float64 }

// deviations estimates the standard deviation of a feature's prediction error as a function of the predicted value. The
// function is piecewise linear, and deviations returns its knots in ascending order. It sorts its argument.
func deviations(all []residual) (knots []Knot) {
	if len(all) == 0 {
		return nil
	}
	slices.SortStableFunc(all, func(a, b residual) int { return cmp.Compare(a.expected, b.expected) })
	tail := squared(tailWeight*atMedian(all)) * quantile(squares(all), tailLevel)
	shared := float64(globalWeight*trimmedVariance(all)) + float64(tail) + squared(minDeviation)
	n := min(max(len(all)/minKnotRows, 1), maxKnots)
	for i := range n {
		group := all[i*len(all)/n : (i+1)*len(all)/n]
		knots = append(knots, Knot{group[len(group)/2].expected, math.Sqrt(float64((1-globalWeight)*trimmedVariance(group)) + shared)})
	}
	return knots
}

func squares(all []residual) []float64 {
	values := make([]float64, len(all))
	for i, r := range all {
		values[i] = squared(r.value - r.expected)
	}
	return values
}

func trimmedVariance(all []residual) float64 {
	values := squares(all)
	limit, sum := quantile(values, trimLevel), 0.0
	for _, v := range values {
		sum += min(v, limit)
	}
	return sum / float64(len(values))
}

// atMedian returns the fraction of the values that equal their median.
func atMedian(all []residual) float64 {
	values := make([]float64, len(all))
	for i, r := range all {
		values[i] = r.value
	}
	median := quantile(values, 0.5)
	return float64(len(slices.DeleteFunc(values, func(v float64) bool { return v != median }))) / float64(len(all))
}

// interpolate returns the standard deviation at a predicted value, by linear interpolation between knots. It is
// constant beyond the outermost knots.
func interpolate(knots []Knot, at float64) float64 {
	i := slices.IndexFunc(knots, func(k Knot) bool { return k.At > at })
	switch {
	case i == 0:
		return knots[0].Deviation
	case i < 0:
		return knots[len(knots)-1].Deviation
	}
	a, b := knots[i-1], knots[i]
	return a.Deviation + float64((b.Deviation-a.Deviation)*((at-a.At)/(b.At-a.At)))
}

func sumOf(values []float64) (sum float64) {
	for _, v := range values {
		sum += v
	}
	return sum
}
