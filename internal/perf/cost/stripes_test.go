package cost

import (
	"math"
	"testing"
	"time"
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
	} {
		j := Job{Packed: c.elements, Bytes: c.elements}
		messages := j.buckets() * 2 * messageSeconds
		if got := (j.allReduce(2, 1, c.link) - messages) / (j.allReduce(2, c.threads, c.link) - messages); math.Abs(got/c.speedup-1) > 0.05 {
			t.Errorf("%+v: got %.2f", c, got)
		}
	}
}

// Narrow integers take so little of the link that packing matters at 1 Gbit/s.
func TestStripesShareThePackingOfInt4(t *testing.T) {
	j, link := Job{Packed: 1e8, Bytes: 1e8 * Bits(4, 8) / 8}, Link{BitsPerSecond: 1e9}
	one, striped := j.allReduce(8, 1, link), j.allReduce(8, 8, link)
	if striped > 0.95*one {
		t.Errorf("%.3f s on one thread, %.3f s on eight", one, striped)
	}
}

// Each of two workers iterates for 8 s on matrices of 2 s. An all-gather of 4 s takes 1 s more in stages, unless they pay much latency.
func TestStagesHideTheAllGather(t *testing.T) {
	j, workers := Job{Divided: 16, Indivisible: 2, GatherBytes: 1e9}, []Worker{{Speed: 1}, {Speed: 1}}
	for link, want := range map[Link]float64{
		{BitsPerSecond: 1e9}:                           9,
		{BitsPerSecond: 1e9, Latency: 2 * time.Second}: 14,
	} {
		if got := j.divided(workers, link); math.Abs(got-want) > 0.01 {
			t.Errorf("%+v: %.2f s, want %v", link, got, want)
		}
	}
}
