package client

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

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

		worked, err := each(stream, begin())
		if status.Code(err) == codes.Unimplemented {
			err = status.Error(codes.FailedPrecondition, "the coordinators run a release before 0.11, which shows runs only in the web UI")
		}
		return worked, err
	})
}
