package worker

import (
	"testing"
)

// Every rank sends the state at most once, and exactly if another one expects it.
func TestChains(t *testing.T) {
	const ranks = 9
	for set := 1; set < 1<<ranks; set++ {
		var holders, behind []int
		for rank := range ranks {
			if set>>rank&1 == 1 {
				holders = append(holders, rank)
			} else {
				behind = append(behind, rank)
			}
		}
		var sends [ranks]int
		for _, rank := range behind {
			source, _ := chain(holders, behind, rank)
			sends[source]++
			for hops := 0; source >= 0; source, _ = chain(holders, behind, source) {
				if hops++; hops > (len(behind)+len(holders)-1)/len(holders) {
					t.Fatalf("holders %v: the chain of rank %d is too long", holders, rank)
				}
			}
		}
		for rank, n := range sends {
			if source, copied := chain(holders, behind, rank); n > 1 || copied != (n == 1) || (source < 0) != (set>>rank&1 == 1) {
				t.Fatalf("holders %v: rank %d has source %d, sends %d times, expects %t", holders, rank, source, n, copied)
			}
		}
	}
}

// Three workers join one. Each is killed at every point in turn, also while it passes the state on.
func TestKilledWhileRelaying(t *testing.T) {
	want := alone(t)
	for victim := 1; victim < simLanes; victim++ {
		for at := int64(1); at < 20; at++ {
			got, _ := simulate(t, simLanes, func(s *simulation) {
				s.joinAfter, s.latecomers = 1, simLanes-1
				s.workers[victim].killAt.Store(at)
			})
			if check(t, want, got); t.Failed() {
				t.Fatalf("worker %d killed at its point %d", victim, at)
			}
		}
	}
}
