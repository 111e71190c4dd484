package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// Every arrangement of up to eight workers has as few links between unreachable ones as is possible, whatever
// their probes say.
func TestUnreachableWorkersAreApart(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for n := 2; n <= 8; n++ {
		for mask := range 1 << n {
			workers, unreachable := make([]Worker, n), 0
			for i := range workers {
				if workers[i] = (Worker{ID: fmt.Sprint("w", i), Machine: fmt.Sprint("m", i)}); mask>>i&1 == 1 {
					workers[i].Origin = fmt.Sprint("192.0.2.", i)
					unreachable++
				}
			}
			for i := range workers {
				workers[i].Probes = map[string]time.Duration{}
				for _, to := range workers[:i] {
					workers[i].Probes[to.ID] = time.Duration(1+r.IntN(50)) * minProbeTime
				}
			}
			ring := ringOrder(workers)
			if want := max(0, 2*unreachable-n); relayed(ring) != want || !slices.Equal(ids(ring), ids(workers)) {
				t.Fatalf("%d relayed links, want %d: %v", relayed(ring), want, ring)
			}
		}
	}
}

// All links are equal, with a round trip of 50 ms. Workers probe the next ones in the ring first.
func TestOrderIgnoresTheWaitForCallBacks(t *testing.T) {
	const n, direct, calledBack, relay = 8, 170 * time.Millisecond, 400 * time.Millisecond, 550 * time.Millisecond
	workers := make([]Worker, n)
	for i := range workers {
		if workers[i] = (Worker{ID: fmt.Sprint("w", i), Machine: fmt.Sprint("m", i), Probes: map[string]time.Duration{}}); i%2 == 1 {
			workers[i].Origin = fmt.Sprint("192.0.2.", i)
		}
	}
	reordered := func() bool {
		return !slices.EqualFunc(ringOrder(workers), workers, func(a, b Worker) bool { return a.ID == b.ID })
	}
	for distance := 1; distance < n; distance++ {
		for i, from := range workers {
			switch to := workers[(i+distance)%n]; {
			case to.Origin == "":
				from.Probes[to.ID] = direct
			case from.Origin == "":
				from.Probes[to.ID] = calledBack
			default:
				from.Probes[to.ID] = relay
			}
			if reordered() {
				t.Errorf("the order changes after %d probes of %s", distance, from.ID)
			}
		}
	}
	delete(workers[1].Probes, "w0") // in a large ring no worker probes the one before it
	if workers[0].Probes["w1"] = 3 * time.Second; !reordered() {
		t.Error("the ring keeps a link that is slow only into the NAT")
	}
	for _, w := range workers {
		for to, took := range w.Probes {
			w.Probes[to] = min(5*took, probeTimeout)
		}
	}
	if !reordered() {
		t.Error("among slow links, the ring keeps one whose probes time out")
	}
}

func TestWorkerBehindNATWithBadLinksLeaves(t *testing.T) {
	const n, timeout = 8, 3 * time.Second
	ring := make([]Worker, n)
	for i := range ring {
		probes := map[string]time.Duration{"w0": timeout}
		for k := 1; k < n; k++ {
			probes[fmt.Sprint("w", k)] = 170 * time.Millisecond
		}
		ring[i] = Worker{ID: fmt.Sprint("w", i), Machine: fmt.Sprint("m", i), Capacity: n, Lanes: 1, Step: 20, Wait: 18, Tuning: true, Probes: probes}
	}
	ring[0].Origin, ring[0].Probes = "192.0.2.1", map[string]time.Duration{"w1": timeout} // then it rests for minutes
	j, _ := (&Job{Limits: Limits{Lanes: n, Min: 1, Max: n}, Link: AssumedLink(cost.Plan{})}).Measure(ring)
	if c := j.Review(ring, nil); c == nil || !slices.Equal(c.Leave, []string{"w0"}) {
		t.Errorf("%+v", c)
	}
}
