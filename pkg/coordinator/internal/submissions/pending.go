package submissions

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// pendingServer implements the Pending service, which manages jobs that are not queued yet. Its handlers run only on
// the leader.
type pendingServer struct {
	pb.UnimplementedPendingServer
	*Service
}

// List returns the submissions, oldest first.
func (s *pendingServer) List(ctx context.Context, _ *pb.ListPendingRequest) (*pb.ListPendingResponse, error) {
	m, err := s.VerifyLeading()
	if err != nil {
		return nil, err
	}

	answer := &pb.ListPendingResponse{}
	for _, u := range m.State.Submissions() {
		if u.Phase == cluster.Uploading && m.Now().Sub(u.SubmittedAt) < time.Second && m.requests.get(keyOf(u)).progress == nil {
			// Hide a new upload for up to a second, until it reports progress. A very quick upload is then never
			// listed.
			continue
		}

		j := &pb.PendingJob{Id: u.ID, Name: u.Name, Owner: u.Owner, Priority: int32(u.Priority), Phase: string(u.Phase), SubmittedAt: convert.ToTime(u.SubmittedAt),
			Settings: u.Settings, Error: VisibleError(ctx, u)}
		if !u.Phase.Ended() {
			j.Progress = m.requests.get(keyOf(u)).progress
		}
		answer.Jobs = append(answer.Jobs, j)
	}
	return answer, nil
}

// VisibleError returns the reason why a submission ended. It hides the details of a failure from callers who may not
// see the owner's data.
func VisibleError(ctx context.Context, u *cluster.Submission) string {
	// The error message may quote training records.
	if u.Phase == cluster.Failed && !auth.UserOf(ctx).SeesRecordsOf(u.Owner) {
		return "the job was refused; only its owner and administrators can see why"
	}
	return u.Error
}

// Announce lists a job as uploading before its files arrive, if the user's quota allows it. The client repeats the RPC
// as a heartbeat during the upload.
func (s *pendingServer) Announce(ctx context.Context, r *pb.AnnounceRequest) (_ *pb.AnnounceResponse, err error) {
	m, err := s.VerifyLeading()
	if err != nil {
		return nil, err
	}
	if r.Job == nil {
		return nil, status.Error(codes.InvalidArgument, "the request that announces an upload must contain a job")
	}
	defer func() { m.noteRefusal(ctx, r.Job, err) }()
	if r.Job.RequestId == "" {
		return m.lookUp(ctx, r.Job)
	}

	key, p := callKey(ctx, r.Job.RequestId), r.Progress
	m.requests.change(key, func(q *request) {
		q.lastSeen = time.Now()
		if q.preparation == nil {
			q.progress = &pb.SubmissionProgressResponse{Doing: convert.Truncate(p.GetDoing()), Done: p.GetDone(), Total: p.GetTotal()}
		}
	})

	switch u := m.submission(key); {
	case u != nil && u.Phase == cluster.Cancelled:
		return nil, cancelledError(u)
	case u != nil && !u.Phase.Ended():
		return &pb.AnnounceResponse{Listed: true, Preparing: u.Phase == cluster.Preparing}, nil
	// The job is not listed, and this heartbeat lacks the job file that is needed to list it. The empty response makes
	// the client include the job file in its next heartbeat.
	case len(r.Job.JobYaml) == 0:
		return &pb.AnnounceResponse{}, nil
	}

	// If the upload was dropped because its client went silent, reserve disk space for it again.
	var droppedUpload string
	m.requests.change(key, func(q *request) { droppedUpload = q.droppedUpload })
	if droppedUpload != "" {
		_, err := m.admitUpload(ctx, r.Job, droppedUpload, true)
		// If the RPC was canceled, leave the record of the dropped upload in place, so that the next heartbeat tries
		// again.
		if err != nil && ctx.Err() != nil {
			return nil, err
		}

		m.requests.change(key, func(q *request) { q.droppedUpload = "" })
		// Only a lack of disk space or quota is fatal. After any other error, list the job without a reservation.
		if status.Code(err) == codes.ResourceExhausted {
			return nil, err
		}
	}
	id, err := m.putUploading(ctx, r.Job, "")
	return &pb.AnnounceResponse{Listed: id != ""}, err
}

// lookUp handles an Announce request that has no request id. It stores nothing. It only checks the user's quota, and
// reports whether an identical earlier job already has a result.
func (m *Manager) lookUp(ctx context.Context, r *pb.SubmitRequest) (*pb.AnnounceResponse, error) {
	if err := m.Checker.MayPrepare(); err != nil {
		return nil, jobcheck.Refusal(err)
	}

	if err := m.admits(ctx, r); err != nil {
		return nil, err
	}
	return &pb.AnnounceResponse{HasResult: m.hasResult(ctx, r)}, nil
}

// hasResult reports whether r repeats the request of a job that has already succeeded. The request's files need not
// have been uploaded.
func (s *Service) hasResult(ctx context.Context, r *pb.SubmitRequest) bool {
	if !blobstore.IsID(r.DataRoot) || !calls.MayAttach(s.State.Clone(), auth.UserOf(ctx).Name, r.AttachKey) {
		return false
	}
	u, _ := s.describeSubmission(ctx, r)
	if u == nil {
		return false
	}
	j := calls.ByInput(s.State.Clone(), u.Owner, u.AttachKey, u.Input)
	return j != nil && j.Phase.Ended()
}

// Withdraw drops one of the calling user's submissions, unless it has already failed or been cancelled. If the job is
// already queued or will be prepared anyway, the response contains its id.
func (s *pendingServer) Withdraw(ctx context.Context, r *pb.WithdrawRequest) (*pb.WithdrawResponse, error) {
	m, err := s.VerifyLeading()
	if err != nil {
		return nil, err
	}

	key := callKey(ctx, r.RequestId)
	for u := m.submission(key); u != nil && !u.Phase.Ended(); u = m.submission(key) {
		if r.OnlyUpload && u.Phase == cluster.Preparing && u.Detached {
			return &pb.WithdrawResponse{JobId: u.ID}, nil
		}
		if _, err := m.endSubmission(u, "", "its client has withdrawn it"); err != nil {
			return nil, m.Status(err)
		}
	}

	for _, j := range m.State.Recent() {
		if key.id != "" && j.RequestID == key.id && j.Owner == key.user {
			return &pb.WithdrawResponse{JobId: j.ID}, nil
		}
	}
	return &pb.WithdrawResponse{}, nil
}

// End ends the submission with the given id on behalf of the calling user. Pass the phase cluster.Cancelled to cancel
// the submission, or an empty phase to delete it. End returns nil if there is no such submission.
func (s *Service) End(ctx context.Context, id string, to cluster.Phase) (*cluster.Submission, error) {
	for {
		m, u := s.Leading(), s.State.SubmissionByID(id)
		if m == nil || u == nil {
			return nil, nil
		}
		if err := s.CheckOwner(ctx, id); err != nil {
			return nil, err
		}

		switch {
		case to == cluster.Cancelled && u.Phase == cluster.Cancelled:
			return u, nil
		case to == cluster.Cancelled && u.Phase == cluster.Failed:
			return nil, status.Errorf(codes.FailedPrecondition, "job %s has already failed", id)
		case to == "" && !u.Phase.Ended():
			return nil, status.Errorf(codes.FailedPrecondition, "cannot delete %s while it is %s; cancel it first", id, u.Phase)
		}

		ended, err := m.endSubmission(u, to, auth.CancelledBy(ctx))
		if ended || err != nil { // If the submission changed its phase in the meantime, loop and look at it again.
			return u, s.Status(err)
		}
	}
}

// Events returns the event log of a submission, which is a job that has not been queued.
func Events(ctx context.Context, u *cluster.Submission) *pb.LogsResponse {
	events := []cluster.Event{{At: u.Since, Message: strings.TrimSuffix(string(u.Phase)+": "+VisibleError(ctx, u), ": ")}}
	if u.Since.After(u.SubmittedAt) {
		events = slices.Insert(events, 0, cluster.Event{At: u.SubmittedAt, Message: "submitted"})
	}
	return &pb.LogsResponse{Events: convert.ToEvents(events)}
}
