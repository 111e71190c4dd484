package training

import (
	"context"
	"os"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/app/runner"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// receiveOptimizer writes the state that a job offers at its end to OptimizerFile, unless end is called first.
// A failure leaves no file, and does not harm the job. Clusters of release 0.7 offer nothing.
func (t *Training) receiveOptimizer(ctx context.Context, c *runner.Conn, id string) (end func()) {
	if t.OptimizerFile == "" || t.Supervisor != nil {
		return func() {}
	}

	ctx, cancel := context.WithCancel(ctx)
	var receiving sync.WaitGroup
	receiving.Go(func() {
		complete := false
		_ = c.Supervise(ctx, id, t.OptimizerFile, func(context.Context, *pb.EpochResult) (bool, error) {
			complete = true
			return false, nil
		})
		if !complete {
			_ = os.Remove(t.OptimizerFile) // it may not exist
		}
	})

	return func() {
		cancel()
		receiving.Wait()
	}
}
