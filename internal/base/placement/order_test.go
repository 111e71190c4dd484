package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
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
