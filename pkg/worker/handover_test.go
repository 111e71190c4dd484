package worker

import (
	"testing"
	"time"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func (s *supervisedPair) assignWithOptimizer(generation uint64) {
	o := pair(simID, generation)
	o.Assignment.WithOptimizer, o.Assignment.Orderly = true, true
	for _, p := range s.ranks {
		p.orders <- o
	}
}

func TestHandoverWaitsForASlowTransfer(t *testing.T) {
	want := unsupervisedModel(t)
	withSupervisedPair(t, func(s *supervisedPair) {
		for generation := range uint64(2) {
			s.assignWithOptimizer(generation + 1)

			var answer *pb.PollEpochResponse
			for range 5 { // beyond maxHandoverSilence, but within the timeout of the simulated ring
				answer, _ = s.gates[0].Poll(s.t.Context(), &pb.PollEpochRequest{JobId: simID})
				time.Sleep(10 * time.Second)
			}
			if answer.GetEpoch().GetEpoch() != simEpochs-1 || s.done() != nil {
				s.t.Fatalf("%v waits, and done is %v; want the last epoch to wait", answer, s.done())
			}
		}

		_, _ = s.gates[0].Poll(s.t.Context(), &pb.PollEpochRequest{JobId: simID, Decided: simEpochs})
		time.Sleep(maxHandoverSilence / 2)
		if s.done().GetWeightsSha256() != want {
			s.t.Errorf("done: %v, want the model %s", s.done(), want)
		}
	})
}

func TestHandoverNeedsNoClient(t *testing.T) {
	want := unsupervisedModel(t)
	withSupervisedPair(t, func(s *supervisedPair) {
		s.assignWithOptimizer(1)
		time.Sleep(time.Minute + maxHandoverSilence)
		if s.done().GetWeightsSha256() != want {
			s.t.Errorf("done: %v, want the model %s", s.done(), want)
		}
	})
}
