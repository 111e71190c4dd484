package detector

import (
	"cmp"
	"math"
	"slices"
)

const (
	// The rows are divided by their expected value into at most maxKnots groups of at least minKnotRows.
	maxKnots, minKnotRows = 8, 100
	// globalWeight is the weight of the variance of all rows beside that of a group.
	globalWeight = 0.2
	// Residuals beyond the quantile trimLevel count as that quantile, so that anomalies do not hide themselves.
	trimLevel = 0.97
	// In a column that mostly has one value, the quantile tailLevel of the residuals has a z-score of about
	// 1/tailWeight at most. Otherwise every holiday, or any other value but the usual one, would be an outlier.
	tailLevel, tailWeight = 0.999, 0.5
)

// Knot is the deviation of the residuals around an expected value. Small amounts usually have small residuals.
type Knot struct {
	At        float64 `json:"at"`
	Deviation float64 `json:"deviation"`
}

// residual is the value of a feature with the expected one.
type residual struct{ value, expected float64 }

// deviations returns ascending knots for the residuals of a feature, which it sorts.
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

// interpolate returns the deviation at an expected value. It is constant beyond the outer knots.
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
