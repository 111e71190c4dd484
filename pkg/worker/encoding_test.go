package worker

import (
	"errors"
	"testing"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestFailedSelfTestEncodesNothing(t *testing.T) {
	s := &encodingServer{log: zap.NewNop(), selfTest: func() error { return errors.New("wrong JPEG") }}
	if got := status.Convert(s.Encode(nil)); got.Code() != codes.FailedPrecondition || got.Message() != "wrong JPEG" {
		t.Errorf("got %v, want a refusal with its cause", got)
	}
}
