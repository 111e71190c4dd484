package worker

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func (s *supervisedPair) assignSteps(generation uint64, steps *pb.StepCallbacks) {
	o := pair(simID, generation)
	o.Assignment.Supervised, o.Assignment.Orderly = true, true
	o.Assignment.StepCallbacks = steps
	for _, p := range s.ranks {
		p.orders <- o
	}
	time.Sleep(time.Minute)
}

// answer decides on a result, which is nil in the first call, and returns the next one or nil.
func (s *supervisedPair) answer(worker int, e *pb.EpochResult, stop bool) *pb.EpochResult {
	r := &pb.PollEpochRequest{JobId: simID, Stop: stop}
	if e.GetPartial() {
		r.Decided, r.DecidedStep = e.Epoch, e.GlobalStep
	} else if e != nil {
		r.Decided = e.Epoch + 1
	}

	_, _ = s.gates[worker].Poll(s.t.Context(), r)
	time.Sleep(time.Minute)
	next, _ := s.gates[worker].Poll(s.t.Context(), r)
	return next.GetEpoch()
}

func TestCallbacksWithinEpochsChangeNoBit(t *testing.T) {
	want := unsupervisedModel(t)
	for _, regroups := range []bool{false, true} {
		withSupervisedPair(t, func(s *supervisedPair) {
			steps := &pb.StepCallbacks{Every: []int64{3, 8}, Offset: 1, WithLosses: true}
			s.assignSteps(1, steps)

			var partial, whole, points []int64
			for e := s.answer(0, nil, false); e != nil; e = s.answer(0, e, false) {
				if e.Partial {
					partial = append(partial, e.GlobalStep)
				} else {
					whole = append(whole, e.GlobalStep)
				}
				for _, p := range e.Points {
					points = append(points, p.GlobalStep)
				}
				if regroups {
					s.assignSteps(uint64(e.GlobalStep)+1, steps)
				}
			}

			if diff := cmp.Diff([][]int64{{2, 7, 8}, {5, 9}}, [][]int64{partial, whole}); diff != "" {
				s.t.Errorf("the steps of the callbacks within and after epochs:\n%s", diff)
			}
			if !regroups && !slices.Equal(points, []int64{1, 2, 3, 4, 5, 6, 7, 8, 9}) {
				s.t.Errorf("the points of the steps %v", points)
			}
			if got := s.done().GetWeightsSha256(); got != want {
				s.t.Errorf("the model is %q, want %s", got, want)
			}
		})
	}
}

func TestCallbackStopsWithinAnEpochWithoutItsFirstRank(t *testing.T) {
	for _, step := range []int64{3, 6} { // in the first and in the last epoch
		withSupervisedPair(t, func(s *supervisedPair) {
			steps := &pb.StepCallbacks{Every: []int64{3}}
			s.assignSteps(1, steps)
			e := s.answer(0, nil, false)
			for e.GlobalStep < step {
				e = s.answer(0, e, false)
			}

			s.ranks[0].kill()
			o := solo(simID, 2)
			o.Assignment.Supervised, o.Assignment.Members[0].WorkerId = true, "w1"
			o.Assignment.StepCallbacks = steps
			s.ranks[1].orders <- o
			if next := s.answer(1, e, true); next != nil {
				s.t.Errorf("after the stop, %v waits", next)
			}

			history := s.done().GetHistory()
			if len(history) == 0 || history[len(history)-1].GlobalStep != step || !strings.Contains(s.done().GetStopped(), "callback") {
				s.t.Errorf("done: %v, want a stop after step %d", s.done(), step)
			}
		})
	}
}
