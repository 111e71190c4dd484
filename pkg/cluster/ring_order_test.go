package cluster

import (
	"fmt"
	"testing"
)

// Every arrangement of up to eight workers has as few links between unreachable ones as is possible.
func TestUnreachableWorkersAreApart(t *testing.T) {
	for n := 2; n <= 8; n++ {
		for mask := range 1 << n {
			workers, unreachable := make([]Worker, n), 0
			for i := range workers {
				if workers[i] = (Worker{ID: fmt.Sprint("w", i), Address: fmt.Sprintf("10.0.0.%d:1", i)}); mask>>i&1 == 1 {
					workers[i].Address, workers[i].Origin = "192.168.0.2:1", fmt.Sprint("192.0.2.", i)
					unreachable++
				}
			}
			ring, relayed, seen := ringOrder(workers), 0, map[string]bool{}
			for i, w := range ring {
				if seen[w.ID] = true; w.Origin != "" && ring[(i+1)%len(ring)].Origin != "" {
					relayed++
				}
			}
			if want := max(0, 2*unreachable-n); relayed != want || len(ring) != n || len(seen) != n {
				t.Fatalf("%d relayed links, want %d: %v", relayed, want, ring)
			}
		}
	}
}
