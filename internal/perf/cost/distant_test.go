package cost

import (
	"math"
	"testing"
	"time"
)

// The link holds 625 kB, which is five doublings of the initial window.
func TestRoundTripsOfSlowStart(t *testing.T) {
	distant, local := Link{BitsPerSecond: 100e6, Latency: 25 * time.Millisecond}, Link{BitsPerSecond: 100e9, Latency: 200 * time.Microsecond}
	for name, c := range map[string]struct {
		job         Job
		workers     int
		link        Link
		pause, want float64
	}{
		"a long pause":     {Job{Bytes: 2e6}, 2, distant, 600, 5},
		"two timeouts":     {Job{Bytes: 2e6}, 2, distant, 0.6, 2},
		"a short pause":    {Job{Bytes: 2e6}, 2, distant, 0.2, 0},
		"a small gradient": {Job{Bytes: 1e4}, 2, distant, 600, 0},
		"halving":          {Job{Bytes: 1e6}, 8, distant, 600, 5 + 4 + 3},
		"a mesh":           {Job{Bytes: 1e6, Packed: 1e6}, 8, distant, 600, 2},
		"a local network":  {Job{Bytes: 15e9}, 100, local, 600, 0},
	} {
		if got := c.job.slowStart(c.workers, c.link, c.pause) / 0.05; math.Abs(got-c.want) > 1e-9 {
			t.Errorf("%s: %v round trips, want %v", name, got, c.want)
		}
	}
}

// A round of local steps has a short and a packed all-reduce.
func TestMessagesInARow(t *testing.T) {
	j := Job{Forward: 1, LocalSteps: 16, Bytes: 1e3, Packed: 1e3, Exchanges: 1, ExchangeBytes: 100}
	for workers, want := range map[int]int{2: 4, 8: 3, 16: 3, 32: 15} {
		if got := int(j.wait(workers, 1, Link{BitsPerSecond: 100e6, Latency: time.Second}, 0, 0)); got != want {
			t.Errorf("%d workers wait for %d messages, want %d", workers, got, want)
		}
	}
}
