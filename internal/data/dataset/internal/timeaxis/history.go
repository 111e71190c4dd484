package timeaxis

import (
	"math"
	"slices"
)

// History holds the values of one target column of one time series, with one value per time step. Missing values are
// NaN.
type History []float64

// Moments returns the mean, the variance and the number of the values that are not missing.
func (h History) Moments() (mean, variance float64, n int) {
	for _, v := range h {
		if !math.IsNaN(v) {
			mean += v
			n++
		}
	}
	if n == 0 {
		return 0, 0, 0
	}
	mean /= float64(n)
	for _, v := range h {
		if !math.IsNaN(v) {
			variance += float64((v - mean) * (v - mean))
		}
	}
	return mean, variance / float64(n), n
}

// HasNegative reports whether a value is below 0.
func (h History) HasNegative() bool {
	return slices.ContainsFunc(h, func(v float64) bool { return v < 0 })
}

// minBlock is the smallest number of values from which a variance is considered meaningful.
const minBlock = 8

// Deviation returns the typical standard deviation within a window of the given length. It splits the history into
// consecutive blocks, and returns the square root of their mean variance.
func (h History) Deviation(window int) float64 {
	sum, count := 0.0, 0
	for block := range slices.Chunk(h, max(window, minBlock)) {
		_, variance, n := block.Moments()
		sum += float64(variance * float64(n))
		count += n
	}
	return math.Sqrt(sum / float64(max(count, 1)))
}

// Change returns the variance of the differences h[i+lag] - h[i]. A linear trend does not affect this variance. Change
// returns NaN if there are fewer than minBlock differences.
func (h History) Change(lag int) float64 {
	d := make(History, max(len(h)-lag, 0))
	for i := range d {
		d[i] = h[i+lag] - h[i]
	}
	_, variance, n := d.Moments()
	if n < minBlock {
		return math.NaN()
	}
	return variance
}

// Season returns the season length of the histories: the one of the candidate cycle lengths after which they repeat
// most closely. It returns 1 if they are not seasonal. A candidate qualifies only if values that are one cycle apart
// differ clearly less than values that are half a cycle, or one and a half cycles, apart.
func Season(all []History, cycles []int) int {
	season, best := 1, math.Inf(1)
	for _, cycle := range cycles {
		var in, off, n float64
		for _, h := range all {
			if len(h) < 2*cycle {
				continue
			}
			_, variance, _ := h.Moments()
			a, b := h.Change(cycle)/variance, (h.Change(cycle/2)+h.Change(2*cycle-cycle/2))/(2*variance)
			if !math.IsNaN(a + b) {
				in, off, n = in+a, off+b, n+1
			}
		}
		if in < 0.8*off && in/n < 0.9*best {
			season, best = cycle, in/n
		}
	}
	return season
}

// minTrend is the minimum number of values that a history needs for Unsteady to examine it.
const minTrend = 48

// Unsteady reports whether the histories of a target are unsuitable for a single global scaling. That is the case if
// their magnitudes differ more than tenfold, or if most of them trend so strongly that their first and last quarters
// have no overlap in value.
func Unsteady(all []History) bool {
	smallest, largest, trending := math.Inf(1), 0.0, 0
	for _, h := range all {
		h = slices.DeleteFunc(slices.Clone(h), math.IsNaN)
		if len(h) < minTrend {
			continue
		}
		if mean, variance, _ := h.Moments(); variance > 0 {
			size := math.Sqrt(float64(mean*mean) + variance)
			smallest, largest = min(smallest, size), max(largest, size)
		}
		if first, last := h[:len(h)/4], h[len(h)-len(h)/4:]; slices.Max(first) < slices.Min(last) || slices.Max(last) < slices.Min(first) {
			trending++
		}
	}
	return largest > 10*smallest || 2*trending > len(all)
}
