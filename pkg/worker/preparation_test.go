package worker

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestPreparationEndsOnlyWhenItStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, ctx := newSimulation(t, 1).workers[0].newProcess()
		defer p.kill()
		a := p.agent()
		a.prepare = func(ctx context.Context, _ *pb.Assignment) (*task, error) {
			for range 6 {
				time.Sleep(readyTimeout / 2)
				progress.Advance(ctx)
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}
		began := time.Now()
		_, err := a.ready(ctx, &assigned{id: simID}, &pb.Assignment{Generation: 1})
		if took := time.Since(began); took != 4*readyTimeout || err == nil || !strings.Contains(err.Error(), "no progress") {
			t.Errorf("ended after %s with %v", took, err)
		}
	})
}
