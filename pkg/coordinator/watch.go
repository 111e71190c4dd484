package coordinator

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/live"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/pacing"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/submissions"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// watchEvery is the minimum time between two messages of a stream. Changes in between
	// are sent together. A slow watcher needs no queue, because it reads the current state
	// whenever it is ready.
	watchEvery = pacing.MinWatch
	// maxMessagePoints is the maximum number of points in one message.
	maxMessagePoints = 2000
)

// awaitChange waits for the next change, and for at least pacing.Intervals.Watch. It returns an error if the
// stream must end.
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
		return l.c.notLeader(codes.Unavailable, "the leader changed")
	}
}

// Watch sends the job whenever it changes, and its points, until the job has ended.
func (s *jobs) Watch(r *pb.WatchRequest, stream pb.Jobs_WatchServer) error {
	l, err := s.leader()
	if err == nil {
		err = l.awaitJob(stream.Context(), r.JobId)
	}
	if err != nil {
		return err
	}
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
		if now == last && now.Job != nil { // another job has changed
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
		if job.Replaced && r.Lease == 0 { // release 0.8 shows only this
			job.Warnings = append(job.Warnings, cluster.ErrReplaced.Error()+", so this one only watches; with lockstep 0.8, interrupting it may still cancel the job")
		}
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

// sendUpdate sends some points, and with the first of them the job if it has changed.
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

// Logs sends a job's events. If asked to follow, it continues with new events until the
// job has ended.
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

// eventsAfter returns the events of j that are still kept, except the first sent ones.
func eventsAfter(j *cluster.Job, sent int64) []cluster.Event {
	n := min(int64(len(j.Events)), max(0, j.Logged-sent))
	return j.Events[int64(len(j.Events))-n:]
}

// awaitJob waits while the submission with an id may still become a job. If it ends without one, awaitJob returns the reason as a gRPC status.
func (l *leader) awaitJob(ctx context.Context, id string) error {
	for {
		changed := l.c.fsm.Changed()
		switch u := l.c.fsm.SubmissionByID(id); {
		case u == nil:
			return nil
		case u.Phase.Ended():
			return status.Errorf(codes.FailedPrecondition, "%s ended before it was queued: %s", id, submissions.VisibleError(ctx, u))
		}
		if err := l.awaitChange(ctx, changed); err != nil {
			return err
		}
	}
}
