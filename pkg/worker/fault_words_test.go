package worker

import (
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

func TestBrokenRingIsWordedForUsers(t *testing.T) {
	for cause, want := range map[error]string{
		status.Error(codes.Unavailable, "the stream ended"): "no contact with worker w2 (the stream ended)",
		allreduce.ErrTimeout: "no contact with worker w2 (no answer within the deadline)",
		allreduce.ErrLeft:    "worker w2 has left the ring",
	} {
		err := fmt.Errorf("sum parts 1 to 1 of the step's 3: %w", &allreduce.NeighbourError{WorkerID: "w2", Round: 1, Err: cause})
		if got := forUsers(broken(nil, err)); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
