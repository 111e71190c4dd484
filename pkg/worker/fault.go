package worker

import (
	"errors"
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A generation ends with one of three kinds of fault, or because of a new order. Any error
// that is neither of the two types below means that the job cannot succeed on any worker. So
// does a panic (see agent.attempt).

// brokenError means that this rank could not work with the others. Its state is intact, and
// waits for the next generation.
type brokenError struct {
	suspect string // the id of the worker to blame; empty if unknown
	err     error
}

func (e *brokenError) Error() string { return e.err.Error() }
func (e *brokenError) Unwrap() error { return e.err }

// localError means that the cause lies only in this worker. The job may continue without it.
type localError struct{ err error }

func (e *localError) Error() string { return e.err.Error() }
func (e *localError) Unwrap() error { return e.err }

// broken wraps an error of a ring. The neighbour that the error names becomes the suspect,
// unless it left the ring in an orderly way.
func broken(members []*pb.Member, err error) error {
	if err == nil {
		return nil
	}
	var known *brokenError
	if errors.As(err, &known) {
		return err
	}
	suspect := ""
	var neighbour *allreduce.NeighbourError
	if errors.As(err, &neighbour) && !errors.Is(err, allreduce.ErrLeft) {
		suspect, _, _ = strings.Cut(neighbour.WorkerID, " ")
		if !isMember(members, suspect) {
			suspect = ""
		}
	}
	return &brokenError{suspect: suspect, err: err}
}

func isMember(members []*pb.Member, id string) bool {
	for _, m := range members {
		if m.WorkerId == id {
			return true
		}
	}
	return false
}

// local returns a localError, for faults of this worker's disk or its copy of the data.
func local(format string, args ...any) error {
	return &localError{err: fmt.Errorf(format, args...)}
}

// lostFiles reports whether a generation may have failed only because somebody has deleted cached files.
func (j *assigned) lostFiles(err error) bool {
	other := errors.As(err, new(*brokenError)) || errors.As(err, new(*mismatchError)) || errors.As(err, new(*panics.Error))
	return err != nil && !other && j.deleted()
}
