package client

import (
	"context"

	"google.golang.org/grpc"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Revoke revokes all certificates that have been issued to a user or machine so far, along with the join tokens that it
// has held, and closes its connections. It requires the admin role.
func (c *Client) Revoke(ctx context.Context, r *pb.RevokeRequest) error {
	_, err := c.RevokeAccess(ctx, r)
	return err
}

// RevokeAccess is like [Client.Revoke], but also returns the IDs of the revoked tokens.
func (c *Client) RevokeAccess(ctx context.Context, r *pb.RevokeRequest) (tokenIDs []string, err error) {
	err = c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		response, err := pb.NewCertificatesClient(conn).Revoke(ctx, r)
		tokenIDs = response.GetTokenIds()
		return false, err
	})
	return tokenIDs, err
}

// Identities lists the users and workers that have joined the cluster, sorted by name. It requires the admin role.
func (c *Client) Identities(ctx context.Context) (all []*pb.Identity, err error) {
	err = c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		response, err := pb.NewIdentitiesClient(conn).ListIdentities(ctx, &pb.ListIdentitiesRequest{})
		all = response.GetIdentities()
		return false, err
	})
	return all, err
}

// Revocations lists the users and machines whose certificates have been revoked, sorted by name. It requires the admin
// role.
func (c *Client) Revocations(ctx context.Context) (all []*pb.Revocation, err error) {
	err = c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		response, err := pb.NewCertificatesClient(conn).ListRevocations(ctx, &pb.ListRevocationsRequest{})
		all = response.GetRevocations()
		return false, err
	})
	return all, err
}
