package bench

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

const ms = time.Millisecond

// predictStep returns the step of 4 workers whose links send 1e6 bytes per second, unless n says otherwise.
func predictStep(t *testing.T, n ringModel, work ...ringOperation) predictedStep {
	t.Helper()
	if n.Workers == 0 {
		n.Workers = 4
	}
	s, err := n.Predict(work, 5*ms)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// near reports whether a time is within 1 % of another.
func near(got, want time.Duration) bool { return max(got-want, want-got) <= want/100 }

func TestModelOfOneSum(t *testing.T) {
	const numbers = 1 << 18 // 1 MiB; a rank sends 1.5 MiB of it
	for name, c := range map[string]struct {
		net     ringModel
		numbers int
		want    time.Duration
	}{
		"round the ring":  {ringModel{Workers: 3, Latency: 10 * ms}, 4, 4 * 10 * ms},
		"by halving":      {ringModel{Latency: 10 * ms}, 4096, 4 * 10 * ms},
		"by doubling":     {ringModel{Latency: 10 * ms}, 4, 2 * 10 * ms},
		"delay":           {ringModel{Message: ms, Latency: ms}, 4096, 4 * 2 * ms},
		"rate":            {ringModel{BytesPerSecond: 1.5 * (1 << 20)}, numbers, time.Second},
		"handling":        {ringModel{Handling: 1 / 1.5 / (1 << 20)}, numbers, time.Second},
		"a worker alone":  {ringModel{Workers: 1, Latency: time.Hour}, numbers, 0},
		"in stripes":      {ringModel{Workers: 2, Latency: 10 * ms}, 32 * numbers, 2 * 10 * ms}, // a window per stripe and round
		"4096 workers":    {ringModel{Workers: 4096, Latency: ms}, 4096, 24 * ms},
		"nothing to send": {ringModel{Latency: time.Hour}, 0, 0},
	} {
		s := predictStep(t, c.net, ringOperation{After: 10 * ms, Numbers: c.numbers})
		if !near(s.Ring, c.want) || !near(s.Time, c.want+15*ms) || !near(s.Waiting, c.want) {
			t.Errorf("%s: %+v, want a ring of %s", name, s, c.want)
		}
	}
}

// TestModelOverlaps: what the ring does while the worker computes takes no time.
func TestModelOverlaps(t *testing.T) {
	net := ringModel{Latency: 20 * ms} // 40 ms for a short sum
	bucket := ringOperation{After: 100 * ms, Numbers: 8}
	asked := bucket
	asked.Wait = true
	for _, c := range []struct {
		work          []ringOperation
		time, waiting time.Duration
	}{
		{[]ringOperation{bucket, bucket}, 245 * ms, 40 * ms},
		{[]ringOperation{asked, bucket}, 285 * ms, 80 * ms},
		{[]ringOperation{{Numbers: 8, Wait: true, Meanwhile: 30 * ms}}, 45 * ms, 10 * ms},
		{[]ringOperation{{Numbers: 8, Wait: true, Meanwhile: 50 * ms}}, 55 * ms, 0},
		{[]ringOperation{bucket, {Numbers: 8}, {Numbers: 8}}, 225 * ms, 120 * ms},
	} {
		if s := predictStep(t, net, c.work...); s.Time != c.time || s.Waiting != c.waiting {
			t.Errorf("%v: %+v, want %s of which %s waiting", c.work, s, c.time, c.waiting)
		}
	}
	busy := ringModel{Handling: 1e-6, Busy: true}
	if s := predictStep(t, busy, ringOperation{Numbers: 1e4}, bucket); s.Time < 100*ms+60*ms {
		t.Errorf("%+v: 60 ms of handling delay no computing", s)
	}
}

func TestPostponedWorkTakesTime(t *testing.T) {
	exchange := ringOperation{Numbers: 1e4, Wait: true, Meanwhile: 100 * ms}
	if s, err := (ringModel{Workers: 1}).Predict([]ringOperation{exchange}, 0); err != nil || s.Time != 100*ms {
		t.Errorf("one worker: %+v, %v; want 100 ms", s, err)
	}
	busy := ringModel{Handling: 1e-6, Busy: true}
	if s := predictStep(t, busy, exchange); !near(s.Time, 105*ms+time.Duration(s.Sent)*time.Microsecond) {
		t.Errorf("busy processors: %+v, want 105 ms and 1 µs per byte", s)
	}
}

// Ten packed sums of 1 MB each, of which 4 workers send 1.5 MB in 1.5 s.
func TestModelOfPackedSums(t *testing.T) {
	work := slices.Repeat([]ringOperation{{Numbers: 1 << 20, Packed: slices.Repeat([]float64{1e6}, 5)}}, 10)
	work[9].Wait = true
	for name, c := range map[string]struct {
		net  ringModel
		want time.Duration
	}{
		"packing overlaps with sending": {ringModel{BytesPerSecond: 1e6, PackedHandling: 0.4e-6}, 15 * time.Second},
		"packing is the limit":          {ringModel{BytesPerSecond: 1e9, PackedHandling: 2e-6}, 30 * time.Second},
		"stripes share it":              {ringModel{BytesPerSecond: 1e9, PackedHandling: 2e-6, Threads: 8}, 7500 * ms},
		"two sums travel at once":       {ringModel{Latency: time.Second}, 22 * time.Second}, // by halving
	} {
		if s := predictStep(t, c.net, work...); !near(s.Time, c.want) || s.Sent != 15e6 {
			t.Errorf("%s: %+v, want %s", name, s, c.want)
		}
	}
}

// A worker of four sends 3/4 of an update. The first stage hides behind the computing for the second.
func TestModelOfAnAllGather(t *testing.T) {
	stage := ringOperation{After: 4 * time.Second, Numbers: 1e6, Gather: true}
	if s := predictStep(t, ringModel{BytesPerSecond: 1e6, Handling: 1e-9}, stage, stage); !near(s.Time, 11*time.Second) || s.Sent < 6e6-1 || s.Sent > 6e6 {
		t.Errorf("%+v, want 11 s and 6 MB", s)
	}
}

func TestModelRefuses(t *testing.T) {
	if _, err := (ringModel{Workers: 2}).Predict([]ringOperation{{Numbers: -1}}, 0); err == nil {
		t.Error("a sum of -1 numbers is accepted")
	}
}

// The closed form of package cost gives about the step that following the messages does.
func TestModelAgreesWithTheClosedForm(t *testing.T) {
	const forward, backward, bucket = 100 * time.Millisecond, 200 * time.Millisecond, 1 << 18
	for _, workers := range []int{2, 8, 32} {
		for _, buckets := range []int{1, 10, 100} {
			for _, link := range []cost.Link{{BitsPerSecond: 1e9, Latency: 200 * time.Microsecond}, {BitsPerSecond: 10e9, Latency: 50 * time.Microsecond}} {
				net := ringModel{Workers: workers, BytesPerSecond: link.BitsPerSecond / 8, Latency: link.Latency, Message: 30 * time.Microsecond}
				want := math.Inf(1)
				for _, groups := range []int{1, min(buckets, 10), buckets} { // workers try these, and keep the fastest
					work := slices.Repeat([]ringOperation{{After: backward / time.Duration(groups), Numbers: buckets / groups * bucket}}, groups)
					s, err := net.Predict(append([]ringOperation{{After: forward}}, work...), 0)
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
