package placement

import (
	"strings"
	"testing"
)

func TestSharedCoresNameTheWorstWorkerAndGivePossibleAdvice(t *testing.T) {
	for threads, canLower := range map[int]bool{1: false, 2: true} {
		ring := []Worker{{ID: "w1", Cores: Cores{Set: "a", Count: 1, Wait: 0.4}}, {ID: "w2", Cores: Cores{Set: "a", Count: 1, Wait: 0.6}}}
		ring[0].Threads, ring[1].Threads = threads, threads

		why, _ := Contention(ring)
		if !strings.Contains(why, "60% of the time (w2 the longest)") || strings.Contains(why, "--threads") != canLower {
			t.Errorf("with %d threads each: %s", threads, why)
		}
	}
}
