package coordinator

import (
	"context"
	"errors"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/watchdog"
)

// checkLoops returns an error if the watchdog finds that one of the leader's loops has stalled. The disk monitor calls
// it every second, unless the disk itself hangs.
func (c *Coordinator) checkLoops() error { return c.watchdog.Check(time.Now(), c.fsm.Changed()) }

// stalled returns watchdog.ErrStalled while one of the leader's loops is stuck. Check it before reading the sessions or
// the progress of jobs, because the stuck loop may be holding their locks.
func (c *Coordinator) stalled() error {
	if err := c.raft.Disk().Err(); errors.Is(err, watchdog.ErrStalled) {
		return err
	}
	return nil
}

// reportHealth makes the gRPC health check fail while one of the leader's loops is stuck, because restarting the
// process fixes that. A hung disk does not fail the check, because a restart would not help. reportHealth runs until
// ctx is canceled.
func (c *Coordinator) reportHealth(ctx context.Context) {
	for ctxtime.Sleep(ctx, diskCheckEvery) == nil {
		state := healthpb.HealthCheckResponse_SERVING
		if c.stalled() != nil {
			state = healthpb.HealthCheckResponse_NOT_SERVING
		}
		c.health.SetServingStatus("", state)
	}
}
