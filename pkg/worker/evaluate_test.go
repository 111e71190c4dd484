package worker

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// The start is evaluated once and counts for early stopping, on any number of workers, even if one is
// killed at any point of its run.
func TestStartIsEvaluated(t *testing.T) {
	continued := func(s *simulation) { s.net.continued, s.net.stopAfter = true, 2 }
	want, _ := simulate(t, 1, continued)
	if len(want.History) != 1 || want.Stopped == "" || want.History[0].GetStart().GetEpoch() != -1 {
		t.Fatalf("one worker: %+v", want)
	}
	for victim := range tier.Pick(1, 2) {
		killAtEveryPoint(t, 3, victim, continued, want)
	}
	killAtEveryPoint(t, 2, 0, func(s *simulation) { continued(s); s.revive = true }, want)
	killAtEveryPoint(t, 1, 0, func(s *simulation) { continued(s); s.revive = true }, want)
}
