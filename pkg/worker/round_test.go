package worker

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
)

// A job with local steps gives the same result on any number of workers, even if one is
// killed at any point of its run.
func TestRoundsOnAnyCluster(t *testing.T) {
	rounds := func(s *simulation) { s.net.localSteps = 3 }
	want, _ := simulate(t, 1, rounds)
	if len(want.History) != simEpochs || want.History[1].GlobalStep != 9 || want.Weights == alone(t).Weights {
		t.Fatalf("one worker: %+v", want)
	}
	for n := 2; n <= simLanes; n++ {
		got, _ := simulate(t, n, rounds)
		check(t, want, got)
	}
	killAtEveryPoint(t, 2, 1, rounds, want)
	if tier.Sampling() {
		return
	}
	killAtEveryPoint(t, 3, 0, func(s *simulation) { rounds(s); s.revive = true }, want)
	killAtEveryPoint(t, 1, 0, func(s *simulation) { rounds(s); s.revive = true }, want)
}

// Rounds fill an epoch, whatever its length, and differ by at most one step.
func TestRoundsDivideTheEpoch(t *testing.T) {
	for _, c := range []struct{ steps, most int }{{100, 50}, {101, 50}, {7, 50}, {1, 2}, {9, 2}, {489, 50}} {
		s := span{Epochs: 2, StepsPerEpoch: c.steps, Steps: 2*c.steps - c.steps/3}
		for epoch := range 2 {
			shortest, longest, rounds := c.steps, 0, 0
			at := position{Epoch: epoch}
			for at.Step < s.stepsIn(epoch) {
				n := trainloop.Steps(at.Step, s.stepsIn(at.Epoch), c.most)
				shortest, longest = min(shortest, n), max(longest, n)
				at.Step += n
				rounds++
			}
			if want := (s.stepsIn(epoch) + c.most - 1) / c.most; at.Step != s.stepsIn(epoch) || rounds != want || shortest < 1 || longest > shortest+1 || longest > c.most {
				t.Errorf("%+v epoch %d: %d rounds of %d to %d steps to step %d; want %d rounds to step %d", c, epoch, rounds, shortest, longest, at.Step, want, s.stepsIn(epoch))
			}
		}
	}
}
