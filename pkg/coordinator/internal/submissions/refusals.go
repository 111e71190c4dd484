package submissions

import (
	"context"
	"strings"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// noteRefusal logs a rejected submission and counts it for the metrics. It skips validate-only requests, and errors
// that only ask the client to retry or to upload its files.
func (s *Service) noteRefusal(ctx context.Context, r *pb.SubmitRequest, err error) {
	refused := status.Convert(err)
	switch {
	case r.ValidateOnly:
		return
	case refused.Code() == codes.ResourceExhausted:
		s.OverLimit.Add(1)
	case refused.Code() == codes.InvalidArgument && len(refused.Details()) == 0:
		s.Invalid.Add(1)
	default:
		return
	}
	s.Log.Info("submission refused", zap.String("file", convert.Truncate(r.FileName)), zap.String("owner", auth.UserOf(ctx).Name), zap.String("reason", firstLineOf(err)))
}

// firstLineOf returns the first line of a gRPC status message, truncated if it is very long.
func firstLineOf(err error) string {
	line, _, _ := strings.Cut(status.Convert(err).Message(), "\n")
	return convert.Truncate(line)
}
