package coordinator

import (
	"context"
	"strings"
	"sync/atomic"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// submissions implements the Submissions service. It runs on the leader.
type submissions struct {
	pb.UnimplementedSubmissionsServer
	c *Coordinator
}

// Progress returns how far the check of one of the caller's jobs has come.
func (s *submissions) Progress(ctx context.Context, r *pb.SubmissionProgressRequest) (*pb.SubmissionProgressResponse, error) {
	if l := s.c.leading.Load(); l != nil {
		if p := l.requests.get(callKey(ctx, r.RequestId)).progress; p != nil {
			return p, nil
		}
	}
	return &pb.SubmissionProgressResponse{}, nil
}

// refusedSubmissions counts refusals for the metrics.
type refusedSubmissions struct{ invalid, overLimit atomic.Int64 }

// noteRefusal counts and logs the error of a request, unless it is only checked, or its client only has to repeat it or to send its files.
func (c *Coordinator) noteRefusal(ctx context.Context, r *pb.SubmitRequest, err error) {
	refused := status.Convert(err)
	switch {
	case r.ValidateOnly:
		return
	case refused.Code() == codes.ResourceExhausted:
		c.refused.overLimit.Add(1)
	case refused.Code() == codes.InvalidArgument && len(refused.Details()) == 0:
		c.refused.invalid.Add(1)
	default:
		return
	}
	c.log.Info("submission refused", zap.String("file", convert.Truncate(r.FileName)), zap.String("owner", auth.UserOf(ctx).Name), zap.String("reason", firstLineOf(err)))
}

// firstLineOf returns the beginning of the message of a gRPC status.
func firstLineOf(err error) string {
	line, _, _ := strings.Cut(status.Convert(err).Message(), "\n")
	return convert.Truncate(line)
}
