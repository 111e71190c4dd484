package client

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// Health checks the coordinator or worker at address, and returns nil if it is serving requests.
func Health(ctx context.Context, address string, security Security) error {
	return fromStatus(secure.CheckHealth(ctx, address, "", security))
}
