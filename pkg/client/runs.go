package client

import (
	"context"

	"google.golang.org/grpc"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Runs downloads the files in which the cluster has recorded the settings and metrics of its jobs, including
// TensorBoard's event files. Each attempt calls begin, and passes the pieces of the files to the function that begin
// returns. The files of a running job change, so begin must discard whatever an earlier attempt has delivered.
func (c *Client) Runs(ctx context.Context, r *pb.RunsRequest, begin func() (receive func(*pb.RunsResponse) error)) error {
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := pb.NewRunFilesClient(conn).Runs(ctx, r)
		if err != nil {
			return false, err
		}

		return each(stream, begin())
	})
}
