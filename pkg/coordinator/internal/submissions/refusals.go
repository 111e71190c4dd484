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

// noteRefusal counts and logs the error of a request, unless it is only checked, or its client only has to repeat it or to send its files.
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

// firstLineOf returns the beginning of the message of a gRPC status.
func firstLineOf(err error) string {
	line, _, _ := strings.Cut(status.Convert(err).Message(), "\n")
	return convert.Truncate(line)
}
