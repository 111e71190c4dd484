package worker

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// When training fails, the type of the error determines what happens to the job. After a brokenError, the job continues
// with a new ring. After a localError, it may continue without this worker. After a mismatchError, it is rolled back.
// Any other error, or a panic (see agent.attempt), means that the job cannot succeed on any worker.

// brokenError reports that this rank could not communicate with the other ranks. Its training state is intact, and
// stays in memory until the leader forms a new ring.
type brokenError struct {
	suspect string // the id of the worker to blame; empty if unknown
	err     error
}

func (e *brokenError) Error() string { return e.err.Error() }
func (e *brokenError) Unwrap() error { return e.err }

// localError reports a failure that affects only this worker, such as a bad disk. The job may continue without this
// worker.
type localError struct{ err error }

func (e *localError) Error() string { return e.err.Error() }
func (e *localError) Unwrap() error { return e.err }

// broken wraps an error from the all-reduce ring in a brokenError. If the error identifies a neighbor in the ring, the
// result blames that neighbor for the failure, unless the neighbor left the ring cleanly.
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

// forUsers words the error of a broken ring for the job's log. It leaves out the stage of the all-reduce that failed,
// which matters only to developers and is in the worker's own log.
func forUsers(err error) string {
	lost, ok := errors.AsType[*allreduce.NeighbourError](err)
	switch {
	case !ok:
		return err.Error()
	case errors.Is(err, allreduce.ErrLeft):
		return fmt.Sprintf("worker %s has left the ring", lost.WorkerID)
	}
	return fmt.Sprintf("no contact with worker %s (%s)", lost.WorkerID, status.Convert(lost.Err).Message())
}

func isMember(members []*pb.Member, id string) bool {
	for _, m := range members {
		if m.WorkerId == id {
			return true
		}
	}
	return false
}

// local formats an error and marks it as a localError. Use it for problems with this worker's disk or with its copy of
// the data.
func local(format string, args ...any) error {
	return &localError{err: fmt.Errorf(format, args...)}
}

// lostFiles reports whether err may have been caused merely by somebody deleting this worker's cached files.
func (j *assigned) lostFiles(err error) bool {
	other := errors.As(err, new(*brokenError)) || errors.As(err, new(*mismatchError)) || errors.As(err, new(*panics.Error))
	return err != nil && !other && j.deleted()
}
