package client

import (
	"context"

	"google.golang.org/grpc"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Revoke revokes the certificates that have been issued to a user or machine so far, and closes
// their connections. It needs the role admin.
func (c *Client) Revoke(ctx context.Context, r *pb.RevokeRequest) error {
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		_, err := pb.NewCertificatesClient(conn).Revoke(ctx, r)
		return false, err
	})
}

// Revocations lists the revocations in the order of their names. It needs the role admin.
func (c *Client) Revocations(ctx context.Context) (all []*pb.Revocation, err error) {
	err = c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		response, err := pb.NewCertificatesClient(conn).ListRevocations(ctx, &pb.ListRevocationsRequest{})
		all = response.GetRevocations()
		return false, err
	})
	return all, err
}
