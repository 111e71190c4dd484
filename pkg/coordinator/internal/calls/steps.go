package calls

import (
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	maxIntervals = 8
	maxOffset    = 1 << 50 // so that adding a step cannot overflow
)

// CheckStepCallbacks returns a gRPC status if a request has invalid callbacks. c may be nil.
func CheckStepCallbacks(c *pb.StepCallbacks) error {
	every := c.GetEvery()
	if len(every) > maxIntervals || slices.ContainsFunc(every, func(n int64) bool { return n < 1 }) {
		return status.Errorf(codes.InvalidArgument, "step_callbacks.every: give at most %d numbers of steps, each at least 1", maxIntervals)
	}
	if c.GetOffset() < 0 || c.GetOffset() > maxOffset {
		return status.Errorf(codes.InvalidArgument, "step_callbacks.offset is %d: give the number of steps before the job", c.GetOffset())
	}
	return nil
}

// FromStepCallbacks converts the callbacks of a request. c may be nil.
func FromStepCallbacks(c *pb.StepCallbacks) cluster.Callbacks {
	return cluster.Callbacks{Every: c.GetEvery(), Offset: c.GetOffset(), WithLosses: c.GetWithLosses(), WithOrder: c.GetWithOrder()}
}

// StepCallbacks returns the callbacks that the workers of a job serve, or nil.
func StepCallbacks(j *cluster.Job) *pb.StepCallbacks {
	if !j.Supervised {
		return nil
	}
	c := j.Callbacks
	return &pb.StepCallbacks{Every: c.Every, Offset: c.Offset, WithLosses: c.WithLosses, WithOrder: c.WithOrder}
}
