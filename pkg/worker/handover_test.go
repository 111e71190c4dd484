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
