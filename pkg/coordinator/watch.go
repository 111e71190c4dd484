package coordinator

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/live"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/pacing"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/submissions"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// watchEvery is the minimum interval between two updates on a watch stream. Changes within the interval are
	// combined into one update. Slow clients need no queue, because each update is built from the current state.
	watchEvery = pacing.MinWatch
	// maxMessagePoints is the maximum number of per-step metrics (points) in one message.
	maxMessagePoints = 2000
)

// awaitChange blocks until the given channel is closed to signal a change. It always waits for at least the minimum
// interval between two updates of a watch stream. It returns an error if the RPC is canceled or the leadership ends.
func (l *leader) awaitChange(ctx context.Context, changed <-chan struct{}) error {
	if err := ctxtime.Sleep(ctx, l.sessions.Intervals().Watch); err != nil {
		return status.FromContextError(err).Err()
	}
	select {
	case <-changed:
		return nil
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	case <-l.ctx.Done():
		return l.c.notLeader(codes.Unavailable, "the cluster's leader changed during the request; try again")
	}
}

// Watch streams a job's state whenever it changes, along with its per-step metrics, until the job has ended.
func (s *jobs) Watch(r *pb.WatchRequest, stream pb.Jobs_WatchServer) error {
	l, err := s.leader()
	if err == nil {
		err = l.awaitJob(stream.Context(), r.JobId)
	}
	if err != nil {
		return err
	}
	// A client program that waits for its job sets Attends. As long as this stream is open, the job then counts as
	// having a connected client. Only a user who may modify the job can attend it.
	if r.Attends && s.checkOwner(stream.Context(), r.JobId) == nil {
		end, err := l.clients.Attend(r.JobId, r.Lease)
		if err != nil {
			return err
		}
		defer end()
	}

	var before *pb.Job
	step, known := r.AfterStep, max(int(r.Rollbacks), 0)
	var last live.Version
	for {
		changed := s.c.fsm.Changed()
		now := l.progress.Version(r.JobId)
		if now == last && now.Job != nil { // The notification was about a different job, so there is nothing to send.
			if err := l.awaitChange(stream.Context(), changed); err != nil {
				return err
			}
			continue
		}
		last = now
		job, state, err := l.job(r.JobId)
		if err != nil {
			return err
		}
		job.Replaced = r.Attends && state.Call.Replaced(r.Lease)
		// After a rollback, the job repeats some steps. Rewind, so that the new metrics of those steps are sent.
		for ; known < len(job.Rollbacks); known++ {
			step = min(step, job.Rollbacks[known])
		}
		job.SpecYaml = before.GetSpecYaml()
		if job.SpecYaml == nil && !r.WithoutSpec {
			s.c.addSpec(stream.Context(), job, state)
		}
		points := l.progress.PointsAfter(state, step)
		if err := sendUpdate(stream, before, job, points); err != nil || state.Phase.Ended() {
			return err
		}
		before = job
		if len(points) > 0 {
			step = points[len(points)-1].GlobalStep
		}
		if err := l.awaitChange(stream.Context(), changed); err != nil {
			return err
		}
	}
}

// sendUpdate sends a job's per-step metrics (points), split into messages of limited size. The first message also
// carries the job's state, if that has changed. The argument before is the state that was sent last time.
func sendUpdate(stream pb.Jobs_WatchServer, before, job *pb.Job, points []*pb.StepPoint) error {
	if proto.Equal(job, before) {
		job = nil
	}
	for chunk := range slices.Chunk(points, maxMessagePoints) {
		if err := stream.Send(&pb.WatchResponse{Job: job, Points: chunk}); err != nil {
			return err
		}
		job = nil
	}
	if job == nil {
		return nil
	}
	return stream.Send(&pb.WatchResponse{Job: job})
}

// Logs streams the events in a job's log. If r.Follow is set, it keeps streaming new events until the job has ended.
func (s *jobs) Logs(r *pb.LogsRequest, stream pb.Jobs_LogsServer) error {
	l, err := s.leader()
	if err != nil {
		return err
	}
	if u := s.c.fsm.SubmissionByID(r.JobId); u != nil && (!r.Follow || u.Phase.Ended()) {
		return stream.Send(submissions.Events(stream.Context(), u))
	}
	if err := l.awaitJob(stream.Context(), r.JobId); err != nil {
		return err
	}

	var sent int64
	for {
		changed := s.c.fsm.Changed()
		j, err := s.c.fsm.Job(r.JobId)
		if err != nil {
			return s.c.toStatus(err)
		}
		// The log contains the warnings about the job's data, which may quote values.
		if err := auth.UserOf(stream.Context()).CheckPrivate(j, "log"); err != nil {
			return err
		}
		if events := eventsAfter(j, sent); len(events) > 0 {
			if err := stream.Send(&pb.LogsResponse{Events: convert.ToEvents(events)}); err != nil {
				return err
			}
		}
		sent = j.Logged
		if !r.Follow || j.Phase.Ended() {
			return nil
		}
		if err := l.awaitChange(stream.Context(), changed); err != nil {
			return err
		}
	}
}

// eventsAfter returns the events in the job's log that the client has not received yet. The second argument is the
// number of events that the job had logged at the time of the previous response. The log is bounded, so some older
// events may be gone.
func eventsAfter(j *cluster.Job, sent int64) []cluster.Event {
	n := min(int64(len(j.Events)), max(0, j.Logged-sent))
	return j.Events[int64(len(j.Events))-n:]
}

// awaitJob waits while the job with the given id is still being uploaded or prepared. If the submission fails or is
// cancelled before the job is queued, awaitJob returns the reason as a gRPC status.
func (l *leader) awaitJob(ctx context.Context, id string) error {
	for {
		changed := l.c.fsm.Changed()
		switch u := l.c.fsm.SubmissionByID(id); {
		case u == nil:
			return nil
		case u.Phase.Ended():
			return status.Errorf(codes.FailedPrecondition, "%s ended while its data was being uploaded or prepared: %s",
				id, submissions.VisibleError(ctx, u))
		}
		if err := l.awaitChange(ctx, changed); err != nil {
			return err
		}
	}
}
