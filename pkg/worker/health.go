package worker

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

// sessionService is the name of the health check that passes only while the worker is connected to the leader. A
// rolling update must wait for this check before it replaces more workers. Until a new worker is connected, it cannot
// take over a job's training state from the workers that are about to stop.
const sessionService = "session"

// healthServer answers gRPC health checks. The default check, which has an empty service name, passes as long as the
// worker is running.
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
