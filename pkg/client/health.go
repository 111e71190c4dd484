package client

import (
	"context"
	"fmt"

	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// Health returns nil if the coordinator or worker at address serves requests.
func Health(ctx context.Context, address string, security Security) error {
	options, err := secure.DialOptions(security.ToWorkers())
	if err != nil {
		return err
	}
	conn, err := dial(address, options)
	if err != nil {
		return err
	}
	defer conn.Close()
	answer, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{})
	if err != nil {
		return plain(err)
	}
	if answer.Status != grpc_health_v1.HealthCheckResponse_SERVING {
		return fmt.Errorf("its health status is %s", answer.Status)
	}
	return nil
}
