package coordinator

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// traceTimeout is how long a worker may take to send its trace.
const traceTimeout = 10 * time.Second

// Trace fetches the execution trace of a job's most recent steps from one of its workers.
func (s *jobs) Trace(ctx context.Context, r *pb.TraceRequest) (*pb.TraceResponse, error) {
	l, err := s.leader()
	if err != nil {
		return nil, err
	}
	j, err := s.c.fsm.Job(r.JobId)
	if err != nil {
		return nil, s.c.toStatus(err)
	}
	if !member(j, r.WorkerId) {
		return nil, status.Errorf(codes.NotFound, "worker %q is not one of the workers that train job %s", r.WorkerId, j.ID)
	}
	address := l.sessions.AddressOf(r.WorkerId)
	if address == "" {
		return nil, status.Errorf(codes.FailedPrecondition, "worker %s is offline, so its trace cannot be fetched", r.WorkerId)
	}
	conn, err := l.c.connTo(r.WorkerId, address)
	if err != nil {
		return nil, status.Errorf(codes.FailedPrecondition, "cannot connect to worker %s to fetch its trace: %v", r.WorkerId, err)
	}
	ctx, cancel := context.WithTimeout(ctx, traceTimeout)
	defer cancel()
	answer, err := pb.NewInspectionClient(conn).Trace(ctx, &pb.TraceRequest{JobId: j.Key})
	if err != nil { // Return FailedPrecondition whatever the worker's error was, so that the client does not retry.
		return nil, status.Errorf(codes.FailedPrecondition, "cannot fetch the trace from worker %s: %s", r.WorkerId, status.Convert(err).Message())
	}
	return answer, nil
}

// member reports whether the worker is one of the job's current or most recent workers.
func member(j *cluster.Job, worker string) bool {
	for _, m := range j.Members {
		if m.Worker == worker {
			return true
		}
	}
	return false
}
