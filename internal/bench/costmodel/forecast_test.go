package costmodel_test

import (
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench/costmodel"
)

const ms = time.Millisecond

// predict returns the step of 4 workers whose links send 1e6 bytes per second, unless n says otherwise.
func predict(t *testing.T, n costmodel.Network, work ...costmodel.Operation) costmodel.Step {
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

func TestOneSum(t *testing.T) {
	const numbers = 1 << 18 // 1 MiB; a rank sends 1.5 MiB of it
	for name, c := range map[string]struct {
		net     costmodel.Network
		numbers int
		want    time.Duration
	}{
		"round the ring":  {costmodel.Network{Workers: 3, Latency: 10 * ms}, 4, 4 * 10 * ms},
		"by halving":      {costmodel.Network{Latency: 10 * ms}, 4096, 4 * 10 * ms},
		"by doubling":     {costmodel.Network{Latency: 10 * ms}, 4, 2 * 10 * ms},
		"delay":           {costmodel.Network{Message: ms, Latency: ms}, 4096, 4 * 2 * ms},
		"rate":            {costmodel.Network{BytesPerSecond: 1.5 * (1 << 20)}, numbers, time.Second},
		"handling":        {costmodel.Network{Handling: 1 / 1.5 / (1 << 20)}, numbers, time.Second},
		"a worker alone":  {costmodel.Network{Workers: 1, Latency: time.Hour}, numbers, 0},
		"in stripes":      {costmodel.Network{Workers: 2, Latency: 10 * ms}, 32 * numbers, 2 * 10 * ms}, // a window per stripe and round
		"4096 workers":    {costmodel.Network{Workers: 4096, Latency: ms}, 4096, 24 * ms},
		"nothing to send": {costmodel.Network{Latency: time.Hour}, 0, 0},
	} {
		s := predict(t, c.net, costmodel.Operation{After: 10 * ms, Numbers: c.numbers})
		if !near(s.Ring, c.want) || !near(s.Time, c.want+15*ms) || !near(s.Waiting, c.want) {
			t.Errorf("%s: %+v, want a ring of %s", name, s, c.want)
		}
	}
}

// TestOverlap: what the ring does while the worker computes takes no time.
func TestOverlap(t *testing.T) {
	net := costmodel.Network{Latency: 20 * ms} // 40 ms for a short sum
	bucket := costmodel.Operation{After: 100 * ms, Numbers: 8}
	asked := bucket
	asked.Wait = true
	for _, c := range []struct {
		work          []costmodel.Operation
		time, waiting time.Duration
	}{
		{[]costmodel.Operation{bucket, bucket}, 245 * ms, 40 * ms},
		{[]costmodel.Operation{asked, bucket}, 285 * ms, 80 * ms},
		{[]costmodel.Operation{{Numbers: 8, Wait: true, Meanwhile: 30 * ms}}, 45 * ms, 10 * ms},
		{[]costmodel.Operation{{Numbers: 8, Wait: true, Meanwhile: 50 * ms}}, 55 * ms, 0},
		{[]costmodel.Operation{bucket, {Numbers: 8}, {Numbers: 8}}, 225 * ms, 120 * ms},
	} {
		if s := predict(t, net, c.work...); s.Time != c.time || s.Waiting != c.waiting {
			t.Errorf("%v: %+v, want %s of which %s waiting", c.work, s, c.time, c.waiting)
		}
	}
	busy := costmodel.Network{Handling: 1e-6, Busy: true}
	if s := predict(t, busy, costmodel.Operation{Numbers: 1e4}, bucket); s.Time < 100*ms+60*ms {
		t.Errorf("%+v: 60 ms of handling delay no computing", s)
	}
}

func TestPostponedWorkTakesTime(t *testing.T) {
	exchange := costmodel.Operation{Numbers: 1e4, Wait: true, Meanwhile: 100 * ms}
	if s, err := (costmodel.Network{Workers: 1}).Predict([]costmodel.Operation{exchange}, 0); err != nil || s.Time != 100*ms {
		t.Errorf("one worker: %+v, %v; want 100 ms", s, err)
	}
	busy := costmodel.Network{Handling: 1e-6, Busy: true}
	if s := predict(t, busy, exchange); !near(s.Time, 105*ms+time.Duration(s.Sent)*time.Microsecond) {
		t.Errorf("busy processors: %+v, want 105 ms and 1 µs per byte", s)
	}
}

func TestRefuses(t *testing.T) {
	if _, err := (costmodel.Network{Workers: 2}).Predict([]costmodel.Operation{{Numbers: -1}}, 0); err == nil {
		t.Error("a sum of -1 numbers is accepted")
	}
}
