package worker

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

// sessionService names the health check that passes only while the worker is connected to the
// leading coordinator. A rolling update must wait for it: a worker without a session cannot take
// over the state of a job from those that are replaced next.
const sessionService = "session"

// healthServer answers health checks. The one without a name passes as long as the worker runs.
type healthServer struct {
	*health.Server
	connected *atomic.Bool
}

// Check implements healthpb.HealthServer.
func (h healthServer) Check(ctx context.Context, r *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	if r.GetService() != sessionService {
		return h.Server.Check(ctx, r)
	}
	if !h.connected.Load() {
		return &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_NOT_SERVING}, nil
	}
	return &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVING}, nil
}
