package costmodel

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// The closed form of package cost gives about the step that following the messages does.
func TestAgreesWithTheClosedForm(t *testing.T) {
	const forward, backward, bucket = 100 * time.Millisecond, 200 * time.Millisecond, 1 << 18
	for _, workers := range []int{2, 8, 32} {
		for _, buckets := range []int{1, 10, 100} {
			for _, link := range []cost.Link{{BitsPerSecond: 1e9, Latency: 200 * time.Microsecond}, {BitsPerSecond: 10e9, Latency: 50 * time.Microsecond}} {
				net := Network{Workers: workers, BytesPerSecond: link.BitsPerSecond / 8, Latency: link.Latency, Message: 30 * time.Microsecond}
				want := math.Inf(1)
				for _, groups := range []int{1, min(buckets, 10), buckets} { // workers try these, and keep the fastest
					work := slices.Repeat([]Operation{{After: backward / time.Duration(groups), Numbers: buckets / groups * bucket}}, groups)
					s, err := net.Predict(append([]Operation{{After: forward}}, work...), 0)
					if err != nil {
						t.Fatal(err)
					}
					want = min(want, s.Time.Seconds())
				}
				job := cost.Job{Lanes: workers, Forward: forward.Seconds() * float64(workers), Backward: backward.Seconds() * float64(workers), Bytes: float64(4 * bucket * buckets)}
				if got := job.Step(slices.Repeat([]cost.Worker{{Speed: 1}}, workers), link).Seconds(); math.Abs(got/want-1) > 0.15 {
					t.Errorf("%d workers, %d buckets, %+v: %.3f s, but the messages take %.3f s", workers, buckets, link, got, want)
				}
			}
		}
	}
}
