package bench

import (
	"math"
	"slices"
)

// Median returns the median of x, or 0 if x is empty.
func Median(x []float64) float64 {
	if len(x) == 0 {
		return 0
	}
	s := slices.Sorted(slices.Values(x))
	return (s[(len(s)-1)/2] + s[len(s)/2]) / 2
}

// medianInterval returns a 95 % confidence interval for the median of independent samples. With fewer than 6 samples
// there is no such interval, and it returns zeros.
func medianInterval(x []float64) (low, high float64) {
	s, n := slices.Sorted(slices.Values(x)), len(x)
	// The number of samples below the true median is binomially distributed. exp(logChance) is the probability that it
	// is exactly k, and tail is the probability that it is at most k.
	logChance, tail := float64(-float64(n)*math.Ln2), 0.0
	for k := range n {
		tail += math.Exp(logChance)
		if tail > 0.025 {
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

// ratio returns the median of the elementwise ratios a[i]/b[i].
func ratio(a, b []float64) float64 { return Median(Ratios(a, b)) }
