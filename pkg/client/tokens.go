package client

import (
	"context"

	"google.golang.org/grpc"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// CreateToken registers a token with which workers or a user can join the cluster. It requires the admin role.
func (c *Client) CreateToken(ctx context.Context, r *pb.CreateTokenRequest) (created *pb.CreateTokenResponse, err error) {
	err = c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		created, err = pb.NewTokensClient(conn).Create(ctx, r)
		return false, err
	})
	return created, err
}

// Tokens lists the cluster's join tokens, oldest first. It requires the admin role.
func (c *Client) Tokens(ctx context.Context) (all []*pb.Token, err error) {
	err = c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		response, err := pb.NewTokensClient(conn).List(ctx, &pb.ListTokensRequest{})
		all = response.GetTokens()
		return false, err
	})
	return all, err
}

// RevokeToken revokes a join token, so that nobody can join with it any more. Certificates that were already issued for
// the token stay valid. It requires the admin role.
func (c *Client) RevokeToken(ctx context.Context, id string) error {
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		_, err := pb.NewTokensClient(conn).Revoke(ctx, &pb.RevokeTokenRequest{Id: id})
		return false, err
	})
}
