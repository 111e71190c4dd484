package coordinator

import (
	"context"
	"errors"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/watchdog"
)

// checkLoops is called every second while the disk works.
func (c *Coordinator) checkLoops() error { return c.watchdog.Check(time.Now(), c.fsm.Changed()) }

// stalled returns watchdog.ErrStalled while a loop stands still. That loop may hold the lock of the sessions or of the jobs' progress.
func (c *Coordinator) stalled() error {
	if err := c.raft.Disk().Err(); errors.Is(err, watchdog.ErrStalled) {
		return err
	}
	return nil
}

// reportHealth fails the health check while a loop stands still, until ctx ends. A restart is the remedy, unlike for a disk.
func (c *Coordinator) reportHealth(ctx context.Context) {
	for ctxtime.Sleep(ctx, diskCheckEvery) == nil {
		state := healthpb.HealthCheckResponse_SERVING
		if c.stalled() != nil {
			state = healthpb.HealthCheckResponse_NOT_SERVING
		}
		c.health.SetServingStatus("", state)
	}
}
