package coordinator

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// callsConfig returns the dependencies of package calls, which tracks the client programs that wait for their jobs.
func (l *leader) callsConfig() calls.Config {
	c := l.c
	return calls.Config{
		Files: c.files, Room: c.files.Room, Text: c.files.Text, Status: c.toStatus,
		Read: c.fsm.Read, Propose: c.propose, Changed: c.fsm.Changed, Notify: c.fsm.Notify,
		Resumption: l.resumption, FirstRank: l.firstRank, Waited: l.progress.CountWait, FindModel: l.models().Find,
		SameSettings: c.sameSettings, KeepsOptimizers: c.conf.Siblings != nil,
	}
}

// sameSettings reports whether two resolved jobs train the same model.
func (c *Coordinator) sameSettings(ctx context.Context, a, b []byte) bool {
	same, err := c.intake.SameSettings(ctx, intake.Request{Job: &pb.SubmitRequest{JobYaml: a}, Resolved: b})
	return err == nil && same
}

// resumption returns the operation that resumes the job j.
//
// The operation normally lists the live workers, and discards checkpoints that none of them has. Right after an
// election, workers may still be reconnecting. The list is then left out, so that no checkpoint is discarded by
// mistake.
func (l *leader) resumption(j *cluster.Job) *cluster.Resume {
	if v := l.view(time.Now()); v.Settled {
		return v.Resume(j)
	}
	return &cluster.Resume{Job: j.ID}
}

// firstRank returns the connection to the job's first worker (rank 0). It returns nil if the job is not running or that
// worker is not alive.
func (l *leader) firstRank(j *cluster.Job) (grpc.ClientConnInterface, error) {
	if j.Phase != cluster.Running || len(j.Members) == 0 {
		return nil, nil
	}
	address := l.sessions.AddressOf(j.Members[0].Worker)
	if address == "" {
		return nil, nil
	}
	return l.c.connTo(j.Members[0].Worker, address)
}

// callGate implements [calls.Gate]. It looks up the job that an RPC refers to, and checks that the caller may access
// that job.
type callGate struct{ *jobs }

// OfOwner returns the job with the given id, if the calling user may modify it and read its data.
func (g callGate) OfOwner(ctx context.Context, id string) (*calls.Clients, *cluster.Job, error) {
	// Resolve the job reference here, because the interceptor that normally does so skips RPCs in which the client
	// streams.
	id, err := g.c.awaitID(ctx, id)
	if err != nil {
		return nil, nil, g.c.toStatus(err)
	}
	l, j, err := g.owned(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	// Anyone may modify a job that has no owner, but these RPCs also give access to its weights.
	if err := auth.UserOf(ctx).CheckPrivate(j, "model"); err != nil {
		return nil, nil, err
	}
	return &l.clients, j, nil
}

// OfWorker looks up a job on behalf of a worker that trains it. Workers identify jobs by key (cluster.Job.Key). They
// call this in every training step, so it skips the quorum round trip that would confirm the leadership.
func (g callGate) OfWorker(ctx context.Context, key string) (*calls.Clients, *cluster.Job, error) {
	l := g.c.leading.Load()
	if l == nil {
		return nil, nil, g.c.toStatus(replica.ErrNotLeading)
	}

	j, err := g.c.fsm.ByKey(key)
	if who := auth.UserOf(ctx); err == nil && who.Role == secure.Worker && j.Member(who.Name) == nil {
		return nil, nil, status.Errorf(codes.FailedPrecondition, "worker %s is not one of the workers that train job %s", who.Name, j.ID)
	}
	return &l.clients, j, g.c.toStatus(err)
}

// attach returns the existing job that a repeated request should continue, or an empty id if the request needs a new
// job; see [calls.Clients.Attach]. Its error is a gRPC status.
func (s *jobs) attach(ctx context.Context, r *pb.SubmitRequest, op *cluster.Submit) (id string, retry bool, err error) {
	if op.AttachKey == "" {
		return "", false, nil
	}
	l, err := s.leader()
	if err != nil {
		return "", false, err
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.ctx, cancel)()

	id, retry, err = l.clients.Attach(ctx, op, r.ResumeCancelled)
	// If this node lost the leadership during Attach, discard the result. It may be based on outdated information about
	// which clients are connected.
	if l.ctx.Err() != nil {
		err = replica.ErrNotLeading
	}
	return id, retry, s.c.toStatus(err)
}
