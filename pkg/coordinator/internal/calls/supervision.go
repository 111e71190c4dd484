package calls

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// supervisionTimeout is how long a job's first worker (rank 0) may take to answer a poll, or to send the next chunk
	// of its weights.
	supervisionTimeout = time.Minute
	// supervisionRetry delays the response to a poll that cannot reach a worker, so that the client does not retry in a
	// tight loop.
	supervisionRetry = 200 * time.Millisecond
)

// supervision implements the Supervision service, through which a client runs callbacks while its job pauses after an
// epoch or a step. It relays the client's requests to the job's first worker (rank 0).
type supervision struct {
	pb.UnimplementedSupervisionServer
	gate Gate
	log  *zap.Logger

	mu     sync.Mutex // guards the field logged
	logged time.Time
}

// job returns the caller's job with the given id. It fails if the job has nothing for a polling client to do, such as
// running callbacks or collecting a result.
func (s *supervision) job(ctx context.Context, id string, lease uint64) (*Clients, *cluster.Job, error) {
	c, j, err := s.gate.OfOwner(ctx, id)
	if err == nil && !j.Supervised && !j.WithOptimizer && !j.Call.Replaced(lease) && !j.AwaitsCollection() {
		return nil, nil, status.Errorf(codes.FailedPrecondition, "cannot run callbacks for job %s: "+
			"it was submitted without callbacks, or it has been resumed without them", j.ID)
	}
	return c, j, err
}

// connect returns a connection to the job's first worker, or nil if there is none. It logs the error instead of
// returning it.
func (s *supervision) connect(c *Clients, j *cluster.Job) grpc.ClientConnInterface {
	conn, err := c.FirstRank(j)
	if err != nil {
		s.logFailure(j.ID, err)
		return nil
	}
	return conn
}

// logFailure logs why a job's first worker cannot be reached. It logs at most once per supervisionTimeout.
func (s *supervision) logFailure(id string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.logged) >= supervisionTimeout {
		s.logged = time.Now()
		s.log.Warn("cannot pass a request from the client's training callback to the job's first worker. "+
			"If this continues, check that the coordinator can connect to that worker's port", zap.String("job", id), zap.Error(err))
	}
}

// Poll forwards the client's decision (continue or stop) to the job's first worker. It returns the result of the next
// epoch that needs a decision, if there is one.
func (s *supervision) Poll(ctx context.Context, r *pb.PollEpochRequest) (*pb.PollEpochResponse, error) {
	c, j, err := s.job(ctx, r.JobId, r.Lease)
	if err != nil {
		return nil, err
	}
	if err := c.checkLease(j, r.Lease); err != nil {
		return nil, err
	}
	c.polled(j, r, time.Now())
	if r.GetBusy() && j.AwaitsCollection() {
		return &pb.PollEpochResponse{}, c.hold(ctx, j, r.Lease)
	}

	conn := s.connect(c, j)
	if conn == nil {
		return &pb.PollEpochResponse{}, ctxtime.Sleep(ctx, supervisionRetry)
	}
	return s.pollWorker(ctx, conn, j.Key, r)
}

// pollWorker forwards a client's poll to the job's first worker. If that worker cannot be reached, the client gets an
// empty response rather than an error, because another worker will take its place.
func (s *supervision) pollWorker(ctx context.Context, conn grpc.ClientConnInterface, key string, r *pb.PollEpochRequest) (*pb.PollEpochResponse, error) {
	call, cancel := context.WithTimeout(ctx, supervisionTimeout)
	defer cancel()
	answer, err := pb.NewSupervisionClient(conn).Poll(call, &pb.PollEpochRequest{JobId: key, Decided: r.Decided, DecidedStep: r.DecidedStep, Stop: r.Stop})
	switch status.Code(err) {
	case codes.OK:
		return answer, nil
	case codes.Unimplemented, codes.PermissionDenied, codes.Unauthenticated:
		return nil, status.Errorf(codes.FailedPrecondition, "the first worker of %s refused the coordinator's request: %s; check that worker's lockstep version and its credentials", r.JobId, status.Convert(err).Message())
	}
	if ctx.Err() == nil {
		s.logFailure(r.JobId, err)
	}
	return &pb.PollEpochResponse{}, ctxtime.Sleep(ctx, supervisionRetry)
}

// Weights streams the current weights from the job's first worker to the client, while the job is paused for a
// callback.
func (s *supervision) Weights(r *pb.EpochWeightsRequest, to pb.Supervision_WeightsServer) error {
	ctx, cancel := context.WithCancel(to.Context())
	defer cancel()
	c, j, err := s.job(ctx, r.JobId, r.Lease)
	if err != nil {
		return err
	}
	if err := c.checkLease(j, r.Lease); err != nil {
		return err
	}

	conn := s.connect(c, j)
	if conn == nil {
		return status.Errorf(codes.Aborted, "cannot fetch the weights of job %s, because it has no workers at the moment; try again", r.JobId)
	}
	// Give up if the worker stalls. The timer is stopped while a chunk is being sent to the client, so that a slow
	// client does not trigger it.
	idle := time.AfterFunc(supervisionTimeout, cancel)
	defer idle.Stop()
	from, err := pb.NewPeerClient(conn).FetchState(ctx, &pb.FetchStateRequest{JobId: j.Key, Cursor: &pb.Cursor{Epoch: r.Epoch, Step: r.Step}})
	for err == nil {
		var chunk *pb.StateChunk
		chunk, err = from.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err == nil {
			idle.Stop()
			c.fetched(j, callback{r.Epoch, r.Step}, time.Now())
			err = to.Send(&pb.StateChunk{Data: chunk.Data})
			idle.Reset(supervisionTimeout)
		}
	}
	return status.Errorf(codes.Aborted, "cannot fetch the weights of epoch %d from the job's worker: %s", r.Epoch+1, status.Convert(err).Message())
}
