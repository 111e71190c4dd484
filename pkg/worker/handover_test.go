package worker

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/nn"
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

func TestOnlyALastingLackOfRoomCostsTheOptimizersState(t *testing.T) {
	noLeader := errors.New("no leader")
	for name, c := range map[string]struct {
		failures []error // each lasts 0.6 of the limit
		givesUp  bool
	}{
		"full":              {[]error{blobstore.ErrFull}, true},
		"no leader":         {[]error{noLeader}, false},
		"an outage between": {[]error{blobstore.ErrFull, noLeader}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			failure := func() error { return c.failures[int(time.Since(began)/(maxOptimizerWait*6/10))%len(c.failures)] }
			s := &supervisedPair{t: t}
			var models atomic.Int32
			for _, w := range newSimulation(t, 2).workers {
				p, ctx := w.newProcess()
				a := p.agent()
				a.prepare = func(ctx context.Context, want *pb.Assignment) (*task, error) {
					job, err := p.prepare(ctx, want)
					job.saveOptimizer = func([]nn.Tensor) func(context.Context) error {
						return func(context.Context) error { return failure() }
					}
					return job, err
				}
				p.after = func(point string) {
					if point == "store model" {
						models.Add(1)
					}
				}
				p.run(ctx, a)
				defer func() { p.kill(); <-p.stopped }()

				o := pair(simID, 1)
				o.Assignment.StoreOptimizer = true
				p.orders <- o
				s.ranks = append(s.ranks, p)
			}

			time.Sleep(maxOptimizerWait / 2)
			if models.Load() != 1 || s.done() != nil {
				t.Errorf("%s: the model was stored %d times; done: %v", name, models.Load(), s.done())
			}
			time.Sleep(maxOptimizerWait)
			if done := s.done(); (done != nil) != c.givesUp {
				t.Errorf("%s: done: %v", name, done)
			}
		})
	}
}
