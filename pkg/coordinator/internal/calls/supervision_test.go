package calls

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// failingRank answers every call with a code.
type failingRank struct {
	grpc.ClientConnInterface
	code codes.Code
}

func (f failingRank) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return status.Error(f.code, "the cause")
}

func TestFailedPollsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		s, r := &supervision{log: zap.New(core)}, &pb.PollEpochRequest{JobId: "job"}
		for range 3 {
			if _, err := s.pollWorker(t.Context(), failingRank{code: codes.Unavailable}, "key", r); err != nil || logs.Len() != 1 {
				t.Errorf("a lost worker: %v, and the log has %v", err, logs.All())
			}
		}
		if _, err := s.pollWorker(t.Context(), failingRank{code: codes.PermissionDenied}, "key", r); err == nil || !strings.Contains(err.Error(), "the cause") {
			t.Errorf("a refusal: %v", err)
		}
	})
}
