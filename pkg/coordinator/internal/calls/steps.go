package calls

import (
	"math"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	maxIntervals = 8
	maxOffset    = 1 << 50 // The limit ensures that adding a step number to the offset cannot overflow.
)

// CheckStepCallbacks validates the step callbacks of a request, and returns a gRPC status if they are invalid. c may be
// nil.
func CheckStepCallbacks(c *pb.StepCallbacks) error {
	every := slices.Concat(c.GetEvery(), c.GetScaled())
	if len(every) > maxIntervals {
		return status.Errorf(codes.InvalidArgument, "step_callbacks has %d intervals, but at most %d are allowed", len(every), maxIntervals)
	}
	if slices.ContainsFunc(every, func(n int64) bool { return n < 1 }) {
		return status.Errorf(codes.InvalidArgument, "step_callbacks has an interval of %d steps, but each must be at least 1 step", slices.Min(every))
	}
	if c.GetOffset() < 0 || c.GetOffset() > maxOffset {
		return status.Errorf(codes.InvalidArgument, "step_callbacks.offset is %d, which is out of range: it must be the number of steps that were trained before this job", c.GetOffset())
	}
	if from := c.GetScaledFrom(); len(c.GetScaled()) > 0 && (from < slices.Max(c.GetScaled()) || from > math.MaxInt32) {
		return status.Errorf(codes.InvalidArgument, "step_callbacks.scaled_from is %d, which is out of range: it must be the total number of training steps, and at least the longest interval", from)
	}
	return nil
}

// FromStepCallbacks converts the step callbacks of a request to their stored form. c may be nil.
//
// The intervals in c.Scaled are given for a training of c.ScaledFrom steps. They are scaled to the job's actual number
// of steps, and rounded up.
func FromStepCallbacks(c *pb.StepCallbacks, steps int) cluster.Callbacks {
	every := slices.Clone(c.GetEvery())
	for _, n := range c.GetScaled() {
		every = append(every, max((n*int64(steps)+c.ScaledFrom-1)/c.ScaledFrom, 1))
	}
	return cluster.Callbacks{Every: every, Offset: c.GetOffset(), WithLosses: c.GetWithLosses(), WithOrder: c.GetWithOrder()}
}

// StepCallbacks returns the steps at which a job's workers must pause for the client's callbacks. It returns nil if the
// job has no callbacks.
func StepCallbacks(j *cluster.Job) *pb.StepCallbacks {
	if !j.Supervised {
		return nil
	}
	c := j.Callbacks
	return &pb.StepCallbacks{Every: c.Every, Offset: c.Offset, WithLosses: c.WithLosses, WithOrder: c.WithOrder}
}
