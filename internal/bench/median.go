package bench

import (
	"math"
	"slices"
)

// Median returns 0 for no values.
func Median(x []float64) float64 {
	if len(x) == 0 {
		return 0
	}
	s := slices.Sorted(slices.Values(x))
	return (s[(len(s)-1)/2] + s[len(s)/2]) / 2
}

// medianInterval returns an interval that holds the true median of independent samples with a
// probability of at least 95 %. For fewer than 6 samples there is none, and it returns zeros.
func medianInterval(x []float64) (low, high float64) {
	s, n := slices.Sorted(slices.Values(x)), len(x)
	// Exactly k samples lie below the median with the probability exp(logChance), at most k with tail.
	logChance, tail := float64(-float64(n)*math.Ln2), 0.0
	for k := range n {
		if tail += math.Exp(logChance); tail > 0.025 {
			break
		}
		low, high = s[k], s[n-1-k]
		logChance += math.Log(float64(n-k) / float64(k+1))
	}
	return low, high
}

// Ratios returns a/b, element by element.
func Ratios(a, b []float64) []float64 {
	all := make([]float64, len(a))
	for i := range a {
		all[i] = a[i] / b[i]
	}
	return all
}

// ratio returns the median of a/b.
func ratio(a, b []float64) float64 { return Median(Ratios(a, b)) }
