package runner

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A local cluster gets no more workers, so a job must not wait for their memory. It may wait for other jobs.
func TestLocalJobDoesNotWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		await := func(reason string) error {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			return awaitLackOfMemory(ctx, func(context.Context) ([]*pb.Job, error) {
				return []*pb.Job{{Reason: "succeeded"}, {Reason: reason}}, nil
			})
		}
		if err := await("waiting for workers: 2 needed for the job's memory, 0 free, 2 alive"); err != nil {
			t.Error(err)
		}
		if err := await(cluster.LacksMemory + "the job needs 4 workers"); err == nil || err.Error() != "too little memory: the job needs 4 workers" {
			t.Errorf("got %v", err)
		}
	})
}
