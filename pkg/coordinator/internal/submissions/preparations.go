package submissions

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The leader prepares the submissions of the state (pkg/cluster/submissions.go), whether or not a call of Submit waits for them.
//
//	a submission that is      and has no client
//	uploading                 is dropped after SilentAfter; its client announces it again if it returns
//	preparing, detached       goes on, also under a new leader; if it is refused, it stays as failed
//	preparing, not detached   is dropped when its call ends, or if that has not reached a new leader after SilentAfter
//
// A refusal that a client receives leaves no trace in the state.

const (
	// SilentAfter is how long a client may be silent before its submission is dropped.
	SilentAfter = 30 * time.Second
	// RetryFor is how long a preparation without a client waits for other coordinators, or for files that only they have.
	RetryFor = 10 * time.Minute
	// keepRefusedFor is how long failed and cancelled submissions stay listed, without --keep-for.
	keepRefusedFor = 7 * 24 * time.Hour
)

// preparation turns a detached submission into a job.
type preparation struct {
	done   chan struct{} // closed once answer or err is set
	answer *pb.SubmitResponse
	err    error
}

// Supervise continues the preparations that have no client, and drops what has expired, until the leadership ends.
func (m *Manager) Supervise() {
	defer m.requests.wait()
	for ctxtime.Sleep(m.ctx, time.Second) == nil {
		for _, u := range m.State.Submissions() { // what fails is done again in the next round
			switch {
			case u.Phase == cluster.Preparing && u.Detached:
				m.prepare(keyOf(u))
			case u.Phase.Ended() && m.Now().Sub(u.Since) > cmp.Or(m.KeepFor, keepRefusedFor):
				_, _ = m.endSubmission(u, "", "")
			case !u.Phase.Ended() && m.silence(u) >= SilentAfter:
				m.requests.change(keyOf(u), func(q *request) { q.droppedUpload = u.Upload })
				_, _ = m.endSubmission(u, "", "its client is gone")
			}
		}
		m.requests.forgetSilent()
	}
}

// silence returns for how long this leader has not heard of the client of a submission.
func (m *Manager) silence(u *cluster.Submission) (d time.Duration) {
	m.requests.change(keyOf(u), func(q *request) { d = q.silence() })
	return d
}

// prepareInCall lists a submission that is not detached while work runs. The errors of both are gRPC statuses.
func (m *Manager) prepareInCall(ctx context.Context, u *cluster.Submission, work func(context.Context) error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	m.requests.change(keyOf(u), func(q *request) { q.stop = stop })

	_, err := m.put(ctx, u)
	if err == nil {
		err = work(ctx)
	}

	switch now := m.submission(keyOf(u)); {
	case now != nil && now.Phase == cluster.Cancelled:
		return cancelledError(now)
	case now != nil && now.Phase == cluster.Preparing && now.Digest == u.Digest && m.requests.get(keyOf(u)).calls == 1 && status.Code(err) != codes.Unavailable:
		m.drop(now, err)
	}
	return err
}

// prepare returns the preparation of a detached submission, which it starts if necessary.
// It returns nil if the state no longer has the submission in that phase, or if the leadership has ended.
func (m *Manager) prepare(key requestKey) (p *preparation) {
	m.requests.change(key, func(q *request) {
		if u := m.submission(key); q.preparation == nil && u != nil && u.Phase == cluster.Preparing && u.Detached && m.ctx.Err() == nil {
			q.preparation, q.stop = m.startPreparation(u)
		}
		p = q.preparation
	})
	return p
}

func (m *Manager) startPreparation(u *cluster.Submission) (*preparation, context.CancelFunc) {
	ctx := auth.NewContext(m.ctx, auth.Caller{Role: secure.ParseRole(u.Role), Name: u.Owner})
	ctx, stop := context.WithCancel(m.requests.track(ctx, keyOf(u)))

	p := &preparation{done: make(chan struct{})}
	m.requests.preparing.Go(func() {
		defer stop()
		p.answer, p.err = m.checkWithRetries(ctx, u)
		m.finish(ctx, u, p)
	})
	return p, stop
}

// checkWithRetries is check with retries, for RetryFor, while the submission has no client that would repeat it.
func (m *Manager) checkWithRetries(ctx context.Context, u *cluster.Submission) (*pb.SubmitResponse, error) {
	var waited time.Duration
	for pause := time.Second; ; pause = min(2*pause, time.Minute) {
		answer, err := m.check(ctx, u)
		mayPass := status.Code(err) == codes.Unavailable || missesFiles(err) && u.Upload != "" && m.HasPeers()
		if !mayPass || ctx.Err() != nil || waited >= RetryFor || m.requests.get(keyOf(u)).calls > 0 {
			return answer, err
		}

		if waited == 0 {
			m.Log.Warn("cannot prepare a job for now", zap.String("job", u.ID), zap.String("reason", firstLineOf(err)))
		}
		progress.Report(ctx, "waiting to try again: "+firstLineOf(err), 0, 0)
		if ctxtime.Sleep(ctx, pause) != nil {
			return nil, err
		}
		waited += pause
	}
}

// check checks and queues the job of a detached submission. Its error is a gRPC status.
func (m *Manager) check(ctx context.Context, u *cluster.Submission) (_ *pb.SubmitResponse, err error) {
	defer panics.Catch(&err) // it would end each leader in turn

	r := &pb.SubmitRequest{}
	text, err := m.Files.Text(ctx, u.Request, u.StoredRequest)
	if err == nil {
		err = proto.Unmarshal(text, r)
	}
	if err != nil {
		return nil, status.Errorf(codes.Internal, "cannot read the request of %s: %v; submit it again", u.ID, err)
	}

	if u.Upload != "" && m.HasPeers() { // so that the next leader has the files
		if r.Upload != nil {
			_, _ = m.ownList(ctx, r) // only the last leader may have written it; FetchOwn reports an error
		}
		if err := m.Files.FetchOwn(ctx, u.Upload); err != nil {
			return nil, jobcheck.Refusal(err)
		}
		if err := m.Files.ReplicateUpload(ctx, u.Upload); err != nil {
			return nil, err
		}
	}
	return m.queue(ctx, r, u.Input, nil)
}

// finish records the outcome of a preparation, and hands it to those who wait. If a proposal fails, the next round finds the same.
func (m *Manager) finish(ctx context.Context, u *cluster.Submission, p *preparation) {
	key := keyOf(u)
	now, hasClient := m.submission(key), m.requests.get(key).calls > 0
	switch {
	case p.err != nil && m.ctx.Err() != nil:
		p.err = m.Status(replica.ErrNotLeading)
	case now != nil && now.Phase == cluster.Cancelled:
		p.answer, p.err = nil, cancelledError(now)
	case p.err != nil && ctx.Err() != nil: // a retry that has just arrived begins anew
		p.err = status.Error(codes.Unavailable, "the submission was withdrawn")
	case now == nil: // it is queued
	case p.err != nil && !hasClient:
		m.Invalid.Add(1)
		m.Log.Info("job failed", zap.String("job", u.ID), zap.String("owner", u.Owner), zap.String("error", firstLineOf(p.err)))
		_, _ = m.Propose(endCommand(u, cluster.Failed, convert.Truncate(status.Convert(p.err).Message())))
	case status.Code(p.err) == codes.Unavailable: // its client repeats the call, or else the next round does
	case missesFiles(p.err): // its client sends them
		again := *u
		again.Phase, again.Request, again.StoredRequest = cluster.Uploading, nil, cluster.Blob{}
		_, _ = m.Propose(&cluster.PutSubmission{Submission: again, FilesLost: true})
	default:
		m.drop(u, p.err)
	}

	m.requests.change(key, func(q *request) { q.preparation, q.progress = nil, nil })
	close(p.done)
}

// drop removes a submission whose client gets its outcome: an error, or the job of an earlier call, or the result of a check.
func (m *Manager) drop(u *cluster.Submission, outcome error) {
	why := "it needs no job of its own"
	if outcome != nil {
		why = firstLineOf(outcome)
	}
	if id, _ := m.Propose(endCommand(u, "", "")); id != "" { // or after SilentAfter
		m.Log.Info("job dropped", zap.String("job", id), zap.String("owner", u.Owner), zap.String("reason", why))
	}
}

// missesFiles reports whether a gRPC status asks for an upload.
func missesFiles(err error) bool {
	return slices.ContainsFunc(status.Convert(err).Details(), func(detail any) bool {
		_, ok := detail.(*pb.DataMissing)
		return ok
	})
}

func endCommand(u *cluster.Submission, to cluster.Phase, why string) *cluster.EndSubmission {
	return &cluster.EndSubmission{Owner: u.Owner, RequestID: u.RequestID, From: u.Phase, To: to, Error: why}
}

func cancelledError(u *cluster.Submission) error {
	return status.Errorf(codes.FailedPrecondition, "%s was cancelled before it was queued", u.ID)
}

// endSubmission ends a submission and its preparation. It reports whether the submission was still in its phase.
func (m *Manager) endSubmission(u *cluster.Submission, to cluster.Phase, why string) (ended bool, err error) {
	id, err := m.Propose(endCommand(u, to, why))
	if id == "" || u.Phase.Ended() {
		return id != "", err
	}

	m.Log.Info("job "+string(cmp.Or(to, "dropped")), zap.String("job", id), zap.String("owner", u.Owner), zap.String("reason", fmt.Sprintf("%s while %s", why, u.Phase)))
	if stop := m.requests.get(keyOf(u)).stop; stop != nil && u.Phase == cluster.Preparing {
		stop()
	}
	return true, nil
}
