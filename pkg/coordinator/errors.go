package coordinator

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// toStatus turns an error into a gRPC status.
func (c *Coordinator) toStatus(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, replica.ErrNotLeading):
		return c.notLeader(codes.Unavailable, err.Error())
	case errors.Is(err, cluster.ErrReplaced):
		return withDetail(codes.FailedPrecondition, err.Error(), &pb.Replaced{})
	case errors.Is(err, cluster.ErrNotFound), errors.Is(err, cluster.ErrNoSearch):
		return status.Error(codes.NotFound, err.Error())
	case errors.Is(err, cluster.ErrPhase), errors.Is(err, cluster.ErrStale), errors.Is(err, cluster.ErrNoData), errors.Is(err, cluster.ErrLogVersion):
		return status.Error(codes.FailedPrecondition, err.Error())
	case errors.Is(err, cluster.ErrOwner):
		return status.Error(codes.PermissionDenied, err.Error())
	case errors.Is(err, cluster.ErrLimit), errors.Is(err, blobstore.ErrFull):
		return status.Error(codes.ResourceExhausted, err.Error())
	case errors.Is(err, cluster.ErrInvalid), errors.Is(err, blobstore.ErrInvalid):
		return status.Error(codes.InvalidArgument, err.Error())
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return status.FromContextError(err).Err()
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	return status.Error(codes.Internal, err.Error())
}

// notLeader returns a gRPC status whose details contain the current leader's address, so that the client can retry
// there.
func (c *Coordinator) notLeader(code codes.Code, message string) error {
	return withDetail(code, message, &pb.NotLeader{LeaderAddress: c.leaderAddress()})
}

func withDetail(code codes.Code, message string, detail protoadapt.MessageV1) error {
	s := status.New(code, message)
	if detailed, err := s.WithDetails(detail); err == nil {
		s = detailed
	}
	return s.Err()
}
