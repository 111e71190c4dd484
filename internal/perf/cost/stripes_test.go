package cost

import (
	"math"
	"testing"
)

func TestStripesShareThePacking(t *testing.T) {
	for _, c := range []struct {
		elements float64
		threads  int
		link     Link
		speedup  float64 // over one thread
	}{
		{1e8, 16, Link{BitsPerSecond: 100e9}, 4},
		{1e8, 2, Link{BitsPerSecond: 100e9}, 2},
		{1e8, 16, Link{BitsPerSecond: 2.5e9}, 1.5}, // the link becomes the limit
		{1e8, 16, Link{BitsPerSecond: 1e9}, 1},
		{5e5, 16, Link{BitsPerSecond: 100e9}, 1},
		{1e8, 16, Link{BitsPerSecond: 100e9, IgnoreStripes: true}, 1},
	} {
		j := Job{Packed: c.elements, Bytes: c.elements}
		messages := j.buckets() * 2 * messageSeconds
		if got := (j.allReduce(2, 1, c.link) - messages) / (j.allReduce(2, c.threads, c.link) - messages); math.Abs(got/c.speedup-1) > 0.05 {
			t.Errorf("%+v: got %.2f", c, got)
		}
	}
}
