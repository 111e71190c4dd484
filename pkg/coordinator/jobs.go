package coordinator

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// pageSize is the size in bytes at which List ends a page of jobs. It is well below gRPC's message size limit, because
// the last job on a page may overshoot pageSize by a few megabytes.
const pageSize = maxMessage / 4

// jobs implements the Jobs service. The interceptors in forward.go make sure that its
// handlers run only on the leader.
type jobs struct {
	pb.UnimplementedJobsServer
	pb.UnimplementedHistoryServer
	pb.UnimplementedRunFilesServer
	c    *Coordinator
	page int // page is the size in bytes at which List ends a page of jobs.
}

// leader returns this node's leader state, after confirming with a quorum that the node is still the leader. Whatever
// the caller reads next is therefore at least as recent as any earlier response.
func (s *jobs) leader() (*leader, error) {
	l := s.c.leading.Load()
	if l == nil {
		return nil, s.c.notLeader(codes.Unavailable, "coordinator "+s.c.conf.ID+" is not the leader")
	}
	if err := s.c.raft.VerifyLeader().Error(); err != nil {
		return nil, s.c.notLeader(codes.Unavailable, err.Error())
	}
	return l, nil
}

// owned returns the leader state and the job with the given id. It fails if the calling user may not modify that job.
func (s *jobs) owned(ctx context.Context, id string) (*leader, *cluster.Job, error) {
	l, err := s.leader()
	if err == nil {
		err = s.checkOwner(ctx, id)
	}
	if err != nil {
		return nil, nil, err
	}

	j, err := s.c.fsm.Job(id)
	return l, j, s.c.toStatus(err)
}

// job returns a job in two forms: the protobuf message for users, which includes the latest progress, and the record in
// the replicated state. If the job file is large and therefore kept in the file store, the message omits it; addSpec
// loads it.
func (l *leader) job(id string) (*pb.Job, *cluster.Job, error) {
	j, err := l.c.fsm.Job(id)
	if err != nil {
		return nil, nil, l.c.toStatus(err)
	}
	return l.toJob(j, l.occupants()), j, nil
}

// occupants returns a function that describes whose jobs currently occupy the workers. The description is computed on
// the first call and then cached.
func (l *leader) occupants() func() string {
	return sync.OnceValue(func() string { return cluster.Occupants(l.c.fsm.Recent()) })
}

func (l *leader) toJob(j *cluster.Job, occupants func() string) *pb.Job {
	reason := j.WithOccupants(occupants)
	job := l.progress.ToJob(j)
	job.Reason = reason
	if l.readOnly && !j.Phase.Ended() {
		job.Warnings = append(job.Warnings, l.c.forward.leaderless())
	}
	if warning := l.c.files.DataWarning(j); warning != "" {
		job.Warnings = append(job.Warnings, warning)
	}
	job.FeedLimit = l.clients.FeedLimit(j)
	if wait, waits := l.clients.Wait(j, time.Now()); waits && j.Phase == cluster.Running {
		job.State, job.Reason = pb.JobState_JOB_STATE_WAITING, wait.Reason()
		job.Wait, job.RecordsPerSecond = convert.ToWait(wait.Cause(), false), 0
		if wait.Kind == cluster.AwaitsStore {
			// FeedLimit would blame the client's data loader for the wait. Clear it, because the job is really waiting
			// for space in a full blob store.
			job.FeedLimit = ""
		}
	}
	return job
}

// warnSlow adds a warning to each of the given jobs that runs much slower than the scheduler estimated.
func (l *leader) warnSlow(jobs ...*pb.Job) {
	if !slices.ContainsFunc(jobs, func(j *pb.Job) bool { return j.State == pb.JobState_JOB_STATE_RUNNING }) {
		return
	}
	slow := cluster.Slow(l.c.fsm.Clone(), l.view(time.Now()))
	for _, j := range jobs {
		if why := slow[j.Id]; why != "" {
			j.Warnings = append(j.Warnings, why)
		}
	}
}

// noteUser adds an entry to the job's log that records which user made the given change.
func (s *jobs) noteUser(ctx context.Context, job, change string) {
	user := auth.UserOf(ctx).Name
	if user == "" {
		return
	}
	if _, err := s.c.propose(&cluster.Note{Job: job, Worker: s.c.conf.ID, Message: change + " by " + user}); err != nil {
		s.c.log.Warn("could not add the name of the user who changed a job to that job's log", zap.String("job", job), zap.String("user", user), zap.String("change", change), zap.Error(err))
	}
}

// wake makes the scheduling loop run soon, if this node is the leader.
func (s *jobs) wake() {
	if l := s.c.leading.Load(); l != nil {
		l.wake()
	}
}

// List returns all jobs, oldest first.
func (s *jobs) List(ctx context.Context, r *pb.ListRequest) (*pb.ListResponse, error) {
	l, err := s.leader()
	if err != nil {
		return nil, err
	}
	out, all, occupants := &pb.ListResponse{Archived: int64(len(s.c.fsm.Archived()))}, s.c.fsm.Jobs(), l.occupants()
	ctx, cancel := context.WithTimeout(ctx, textTimeout) // All jobs share one deadline for loading their job files.
	defer cancel()
	var last uint64
	size := 0
	for _, j := range all {
		if j.Number <= r.After || j.Archived && r.Recent {
			continue
		}
		if r.Paged && size >= s.page {
			out.Next = last
			break
		}
		job := l.toJob(j, occupants)
		job.SpecYaml = nil
		if !r.WithoutSpec {
			s.c.addSpec(ctx, job, j)
		}
		out.Jobs, last = append(out.Jobs, job), j.Number
		size += proto.Size(job)
	}
	l.warnSlow(out.Jobs...)
	return out, nil
}

// Get returns one job. Unlike List, it also explains why a running job leaves some workers unused, which requires a
// scan of all workers.
func (s *jobs) Get(ctx context.Context, r *pb.GetRequest) (*pb.GetResponse, error) {
	job, err := s.get(ctx, r.JobId)
	if l := s.c.leading.Load(); l != nil && job.GetState() == pb.JobState_JOB_STATE_RUNNING {
		job.UnusedWorkers = cluster.Unused(s.c.fsm.Clone(), l.view(time.Now()), r.JobId)
		l.warnSlow(job)
	}
	return &pb.GetResponse{Job: job}, err
}

func (s *jobs) get(ctx context.Context, id string) (*pb.Job, error) {
	l, err := s.leader()
	if err != nil {
		return nil, err
	}
	job, j, err := l.job(id)
	if err == nil {
		s.c.addSpec(ctx, job, j)
	}
	return job, err
}

// lastCheckpointWait is how long Cancel waits for the workers to save their last step. A large model takes longer, and
// is saved after the response.
const lastCheckpointWait = 3 * time.Second

// Cancel cancels a job, including one that is still being uploaded or prepared.
func (s *jobs) Cancel(ctx context.Context, r *pb.CancelRequest) (*pb.CancelResponse, error) {
	if u, err := s.c.submissions.End(ctx, r.JobId, cluster.Cancelled); err != nil {
		return nil, err
	} else if u != nil {
		return &pb.CancelResponse{Job: &pb.Job{Id: u.ID, Name: u.Name, Owner: u.Owner, State: pb.JobState_JOB_STATE_CANCELLED, SubmittedAt: convert.ToTime(u.SubmittedAt)}}, nil
	}

	// Check that the id belongs to a job, because the Cancel operation would also accept the id of a search.
	l, j, err := s.owned(ctx, r.JobId)
	if err != nil {
		return nil, err
	}

	// A client that stops its own job comes back for it only if the job has an attach key. The jobs of a temporary
	// cluster have none, and so a local search does not pay for a checkpoint of each trial that it prunes.
	if r.Cause != pb.CancelRequest_CAUSE_UNSPECIFIED && j.AttachKey == "" {
		l.sessions.SkipLastCheckpoint(j)
	}
	if err := l.clients.Cancel(r, auth.CancelledBy(ctx)); err != nil {
		return nil, err
	}
	s.wake()

	// Let the response list the checkpoint of the last step. A client that stops its own job is exiting, and does not wait.
	if j, err := s.c.fsm.Job(r.JobId); err == nil && r.Cause == pb.CancelRequest_CAUSE_UNSPECIFIED {
		saving, stop := context.WithTimeout(ctx, lastCheckpointWait)
		defer stop()
		l.sessions.AwaitLastCheckpoint(saving, j)
	}
	job, err := s.get(ctx, r.JobId)
	return &pb.CancelResponse{Job: job}, err
}

// Resume puts a cancelled or failed job back into the queue. It also unblocks a job that is waiting for a checkpoint
// which no live worker has.
func (s *jobs) Resume(ctx context.Context, r *pb.ResumeRequest) (*pb.ResumeResponse, error) {
	if err := s.checkOwner(ctx, r.JobId); err != nil {
		return nil, err
	}
	l, err := s.leader()
	if err != nil {
		return nil, err
	}
	v := l.view(time.Now())
	// After an election, wait for the workers to reconnect, because they may hold the job's checkpoints. This rarely
	// takes longer than WorkerTTL.
	for ; !v.Settled; v = l.view(time.Now()) {
		if err := ctxtime.Sleep(ctx, pollEvery); err != nil {
			return nil, s.c.toStatus(err)
		}
	}
	j, err := s.c.fsm.Job(r.JobId)
	if err != nil {
		return nil, s.c.toStatus(err)
	}
	release, err := s.c.files.ReserveToResume(ctx, j)
	if err != nil {
		return nil, err
	}
	defer release()
	if _, err := s.c.propose(v.Resume(j)); err != nil {
		return nil, s.c.toStatus(err)
	}
	s.noteUser(ctx, r.JobId, "resumed")
	s.wake()
	job, err := s.get(ctx, r.JobId)
	return &pb.ResumeResponse{Job: job}, err
}

// Delete removes a job or a hyperparameter search that has ended.
func (s *jobs) Delete(ctx context.Context, r *pb.DeleteRequest) (*pb.DeleteResponse, error) {
	if u, err := s.c.submissions.End(ctx, r.JobId, ""); u != nil || err != nil {
		return &pb.DeleteResponse{}, err
	}
	if err := s.checkOwner(ctx, r.JobId); err != nil {
		return nil, err
	}
	if _, err := s.c.propose(&cluster.Delete{Job: r.JobId}); err != nil {
		return nil, s.c.toStatus(err)
	}
	s.wake()
	return &pb.DeleteResponse{}, nil
}
