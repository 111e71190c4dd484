package training

import (
	"slices"
	"testing"
)

func TestSharedCount(t *testing.T) {
	for name, c := range map[string]struct {
		work          []float64
		threads, want int
	}{
		"none":                      {nil, 8, 0},
		"one thread":                {[]float64{1e9, 1e6}, 1, 0},
		"one is far larger":         {[]float64{1e9, 1e6, 1e6}, 2, 1},
		"enough for all threads":    {slices.Repeat([]float64{1e9}, 16), 8, 0},
		"too few for the threads":   {slices.Repeat([]float64{1e9}, 4), 64, 4},
		"too small to share so far": {slices.Repeat([]float64{5e8}, 36), 64, 0},
	} {
		var some []*direction
		for _, work := range c.work {
			some = append(some, &direction{work: work})
		}
		if got := sharedCount(some, c.threads); got != c.want {
			t.Errorf("%s: %d are shared, want %d", name, got, c.want)
		}
	}
}
