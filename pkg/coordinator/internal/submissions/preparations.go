package submissions

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The leader prepares the submissions in the replicated state (internal/cluster/submissions.go), whether or not a
// Submit RPC is waiting for them. When the client disconnects, the outcome depends on the submission:
//
//	uploading                 It is dropped after SilentAfter. If the client returns, it announces the job again.
//	preparing, detached       Preparation continues, even under a new leader. If the job is rejected, it stays listed as failed.
//	preparing, not detached   It is dropped when the RPC ends, or after SilentAfter if the client never reaches a new leader.
//
// If the client is there to receive a rejection, the submission is removed from the state.

const (
	// SilentAfter is how long a client may be silent before its submission is dropped.
	SilentAfter = 30 * time.Second
	// RetryFor is how long the leader keeps retrying the preparation of a job whose client has disconnected. A retry
	// helps if other coordinators, or files that only they have, are temporarily unavailable.
	RetryFor = 10 * time.Minute
	// keepRefusedFor is how long failed and cancelled submissions stay listed if --keep-for is not set.
	keepRefusedFor = 7 * 24 * time.Hour
)

// preparation is the background task that validates and queues a detached submission, which is a submission that does
// not need its client to stay connected.
type preparation struct {
	done   chan struct{} // closed once the preparation has a response or an error
	answer *pb.SubmitResponse
	err    error
}

// Supervise looks after the submissions once per second until the leadership ends. It starts preparing those that need
// no client (detached submissions), and drops those that have expired or whose client has disappeared.
func (m *Manager) Supervise() {
	defer m.requests.wait()
	for ctxtime.Sleep(m.ctx, time.Second) == nil {
		// Errors are ignored in this loop, because the next round repeats whatever failed.
		for _, u := range m.State.Submissions() {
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

// silence returns how long it has been since this leader heard from the submission's client.
func (m *Manager) silence(u *cluster.Submission) (d time.Duration) {
	m.requests.change(keyOf(u), func(q *request) { d = q.silence() })
	return d
}

// prepareInCall runs the given function as part of the client's RPC, and shows the submission to users in the meantime.
// The function must return a gRPC status as its error, and so does prepareInCall.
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

// prepare returns the background task that prepares a detached submission, and starts the task if it is not running. It
// returns nil if the submission is no longer in the preparing phase, or if the leadership has ended.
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

// checkWithRetries validates and queues the job of a stored submission, and retries temporary failures with backoff for
// up to RetryFor. It does not retry while a client is waiting, because that client retries the request itself.
func (m *Manager) checkWithRetries(ctx context.Context, u *cluster.Submission) (*pb.SubmitResponse, error) {
	var waited time.Duration
	for pause := time.Second; ; pause = min(2*pause, time.Minute) {
		answer, err := m.check(ctx, u)
		isTemporary := status.Code(err) == codes.Unavailable || jobcheck.NeedsUpload(err) && u.Upload != "" && m.HasPeers()
		if !isTemporary || ctx.Err() != nil || waited >= RetryFor || m.requests.get(keyOf(u)).calls > 0 {
			return answer, err
		}

		if waited == 0 {
			m.Log.Warn("cannot prepare a job yet; will try again", zap.String("job", u.ID), zap.String("reason", firstLineOf(err)))
		}
		progress.Report(ctx, "waiting to try again: "+firstLineOf(err), 0, 0)
		if ctxtime.Sleep(ctx, pause) != nil {
			return nil, err
		}
		waited += pause
	}
}

// check validates and queues a job from the request that is stored with its submission. Its error is a gRPC status.
func (m *Manager) check(ctx context.Context, u *cluster.Submission) (_ *pb.SubmitResponse, err error) {
	// Turn a panic into an error. Otherwise the stored request would crash every new leader in turn.
	defer panics.Catch(&err)

	r := &pb.SubmitRequest{}
	text, err := m.Files.Text(ctx, u.Request, u.StoredRequest)
	if err == nil {
		err = proto.Unmarshal(text, r)
	}
	if err != nil {
		return nil, status.Errorf(codes.Internal, "the coordinator cannot read its stored copy of %s: %v. Submit the job again", u.ID, err)
	}

	return m.replicateAndQueue(ctx, r, u)
}

// replicateAndQueue copies a submission's upload to a quorum of the coordinators, and then runs the queuing stages. Its
// error is a gRPC status.
//
// The client has sent its files to only one coordinator, and the mirror passes them on with a delay and without any
// guarantee. Preparing the data can take hours. The upload is therefore replicated first, so that the next leader can
// take over the preparation if that coordinator fails meanwhile. A validate-only request queues no job, so it does not
// wait for the copies.
func (m *Manager) replicateAndQueue(ctx context.Context, r *pb.SubmitRequest, u *cluster.Submission) (*pb.SubmitResponse, error) {
	if u.Upload != "" && !u.CheckOnly && m.HasPeers() {
		if r.Upload != nil {
			// Write the upload's file list again, because it may exist only on the previous leader. Ignore the error:
			// FetchOwn below reports any problem.
			_, _ = m.ownList(ctx, r)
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

// finish records the outcome of a background preparation in the replicated state, and wakes the RPCs that wait for it.
// Failed proposals are ignored, because Supervise then prepares the submission again and reaches the same outcome.
func (m *Manager) finish(ctx context.Context, u *cluster.Submission, p *preparation) {
	key := keyOf(u)
	now, hasClient := m.submission(key), m.requests.get(key).calls > 0
	switch {
	case p.err != nil && m.ctx.Err() != nil:
		p.err = m.Status(replica.ErrNotLeading)
	case now != nil && now.Phase == cluster.Cancelled:
		p.answer, p.err = nil, cancelledError(now)
	// The preparation was canceled because the submission was withdrawn. A retried Submit RPC may have just begun to
	// wait for this preparation. The code Unavailable makes its client start over.
	case p.err != nil && ctx.Err() != nil:
		p.err = status.Error(codes.Unavailable, "the submission was withdrawn before the job was queued")
	case now == nil: // The job was queued, which removed its submission.
	case p.err != nil && !hasClient:
		m.Invalid.Add(1)
		m.Log.Info("job failed", zap.String("job", u.ID), zap.String("owner", u.Owner), zap.String("error", firstLineOf(p.err)))
		_, _ = m.Propose(endCommand(u, cluster.Failed, convert.Truncate(status.Convert(p.err).Message())))
	// Keep the submission. Either its client retries, or Supervise starts the preparation again.
	case status.Code(p.err) == codes.Unavailable:
	case jobcheck.NeedsUpload(p.err): // Return to the uploading phase, so that the client can send the missing files.
		again := *u
		again.Phase, again.Request, again.StoredRequest = cluster.Uploading, nil, cluster.Blob{}
		_, _ = m.Propose(&cluster.PutSubmission{Submission: again, FilesLost: true})
	default:
		m.drop(u, p.err)
	}

	m.requests.change(key, func(q *request) { q.preparation, q.progress = nil, nil })
	close(p.done)
}

// drop removes a submission whose outcome is delivered directly to its client. The outcome may be an error, an existing
// job that the request attached to, or the result of a validate-only request.
func (m *Manager) drop(u *cluster.Submission, outcome error) {
	why := "it needs no job of its own"
	if outcome != nil {
		why = firstLineOf(outcome)
	}
	// Ignore the error: Supervise drops the submission anyway after SilentAfter.
	if id, _ := m.Propose(endCommand(u, "", "")); id != "" {
		m.Log.Info("job dropped", zap.String("job", id), zap.String("owner", u.Owner), zap.String("reason", why))
	}
}

func endCommand(u *cluster.Submission, to cluster.Phase, why string) *cluster.EndSubmission {
	return &cluster.EndSubmission{Owner: u.Owner, RequestID: u.RequestID, From: u.Phase, To: to, Error: why}
}

func cancelledError(u *cluster.Submission) error {
	return status.Errorf(codes.FailedPrecondition, "%s was cancelled before it was queued", u.ID)
}

// endSubmission ends a submission, and cancels its preparation. It moves the submission to the given final phase, or
// deletes it if that phase is empty. It returns false if the submission's phase has changed since the caller read it.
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
