package stats

import (
	"math"
	"slices"
	"strconv"
	"testing"
)

func TestQuantilesOfFewValuesAreExact(t *testing.T) {
	var q Quantiles
	for _, v := range []float64{10, 1, 4, 2} {
		q.Add(v)
	}
	if got, want := q.Cut(4), []float64{1, 1.75, 3, 5.5, 10}; !slices.Equal(got, want) { // numpy.quantile
		t.Errorf("quartiles %v, want %v", got, want)
	}
}

func TestQuantilesOfManyValues(t *testing.T) {
	const n = 200_003 // a prime, so that each stride visits all values
	for _, stride := range []int{1, n - 1, 7919} {
		var q Quantiles
		for i := range n {
			q.Add(float64(i * stride % n))
		}
		for i, v := range q.Cut(100) {
			if math.Abs(v/n-float64(i)/100) > float64(len(q.levels))/levelSize {
				t.Errorf("stride %d: percentile %d is %v", stride, i, v)
			}
		}
		if kept := len(slices.Concat(q.levels...)); kept > 7*levelSize {
			t.Errorf("stride %d: keeps %d values", stride, kept)
		}
	}
}

func TestDistinct(t *testing.T) {
	const total = 100_000
	for values, tolerance := range map[int]float64{maxDistinct: 0, 30_000: 0.1, total: 0} {
		var d Distinct
		for i := range total {
			d.Add(Fingerprint(strconv.Itoa(i % values)))
		}
		n, exact := d.Count(total)
		if math.Abs(float64(n)/float64(values)-1) > tolerance || exact != (values <= maxDistinct) || d.size > maxDistinct {
			t.Errorf("%d values are counted as %d, exact: %v", values, n, exact)
		}
	}
}
