package client

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// Health returns nil if the coordinator or worker at address serves requests.
func Health(ctx context.Context, address string, security Security) error {
	return plain(secure.CheckHealth(ctx, address, "", security))
}
