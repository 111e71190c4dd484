package worker

import (
	"sync/atomic"
	"testing"

	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

func TestReadyOnlyWithASession(t *testing.T) {
	h := healthServer{health.NewServer(), new(atomic.Bool)}
	for _, connected := range []bool{false, true, false} {
		h.connected.Store(connected)
		for service, want := range map[string]bool{"": true, "session": connected} {
			r, err := h.Check(t.Context(), &healthpb.HealthCheckRequest{Service: service})
			if serving := r.GetStatus() == healthpb.HealthCheckResponse_SERVING; err != nil || serving != want {
				t.Errorf("service %q, connected %t: %v, %v", service, connected, r.GetStatus(), err)
			}
		}
	}
}
