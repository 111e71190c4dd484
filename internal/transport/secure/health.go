package secure

import (
	"context"
	"fmt"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"
)

// CheckHealth runs the gRPC health check for the given service against a coordinator or worker, and returns nil if it
// passes. With an empty service name, the check passes as long as the node serves requests.
func CheckHealth(ctx context.Context, address, service string, c Config) error {
	if _, _, err := net.SplitHostPort(address); err != nil {
		return fmt.Errorf("the address to check must have the form host:port: %w", err)
	}
	options, err := DialOptions(c.ToWorkers())
	if err != nil {
		return err
	}
	conn, err := grpc.NewClient(address, options...)
	if err != nil {
		return err
	}
	defer conn.Close()
	answer, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{Service: service})
	if err == nil && answer.Status != grpc_health_v1.HealthCheckResponse_SERVING {
		err = fmt.Errorf("the node answers, but it is not healthy (its gRPC health status is %s)", answer.Status)
	}
	return err
}
