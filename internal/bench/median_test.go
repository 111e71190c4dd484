package bench

import "testing"

// The ranks are those of the tables for the sign test.
func TestMedianInterval(t *testing.T) {
	for n, want := range map[int][2]float64{5: {0, 0}, 6: {1, 6}, 9: {2, 8}, 15: {4, 12}, 100: {40, 61}} {
		x := make([]float64, n)
		for i := range x {
			x[i] = float64(n - i)
		}
		if low, high := medianInterval(x); [2]float64{low, high} != want {
			t.Errorf("%d samples: ranks %v to %v, want %v", n, low, high, want)
		}
	}
}
