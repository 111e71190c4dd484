package submissions

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// pendingServer implements the Pending service. It runs on the leader.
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
			continue // it is listed with its first progress, unless it is complete by then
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

// VisibleError returns why a submission has ended, as far as the caller may know.
func VisibleError(ctx context.Context, u *cluster.Submission) string {
	if u.Phase == cluster.Failed && !auth.UserOf(ctx).SeesRecordsOf(u.Owner) { // it may quote them
		return "refused; its owner and administrators see why"
	}
	return u.Error
}

// Announce admits a job before its files are sent, and notes that its client is there.
func (s *pendingServer) Announce(ctx context.Context, r *pb.AnnounceRequest) (_ *pb.AnnounceResponse, err error) {
	m, err := s.VerifyLeading()
	if err != nil {
		return nil, err
	}
	if r.Job == nil {
		return nil, status.Error(codes.InvalidArgument, "an announcement needs a job")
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
	case len(r.Job.JobYaml) == 0: // the next call has it
		return &pb.AnnounceResponse{}, nil
	}

	var droppedUpload string
	m.requests.change(key, func(q *request) { droppedUpload = q.droppedUpload })
	if droppedUpload != "" {
		_, err := m.admitUpload(ctx, r.Job, droppedUpload, true)
		if err != nil && ctx.Err() != nil { // the next call tries again
			return nil, err
		}

		m.requests.change(key, func(q *request) { q.droppedUpload = "" })
		if status.Code(err) == codes.ResourceExhausted { // other errors leave it listed without room
			return nil, err
		}
	}
	id, err := m.putUploading(ctx, r.Job, "")
	return &pb.AnnounceResponse{Listed: id != ""}, err
}

// lookUp answers an announcement that lists nothing.
func (m *Manager) lookUp(ctx context.Context, r *pb.SubmitRequest) (*pb.AnnounceResponse, error) {
	if err := m.Checker.MayPrepare(); err != nil {
		return nil, jobcheck.Refusal(err)
	}

	if err := m.admits(ctx, r); err != nil {
		return nil, err
	}
	return &pb.AnnounceResponse{HasResult: m.hasResult(ctx, r)}, nil
}

// hasResult reports whether a request, whose files need not have arrived, repeats the call of a job that has succeeded.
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

// Withdraw drops one of the caller's submissions, unless it has ended.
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

// End cancels or deletes the submission with an id for a user, and returns nil if there is none.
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
			return nil, status.Errorf(codes.FailedPrecondition, "%s is %s; cancel it first", id, u.Phase)
		}

		ended, err := m.endSubmission(u, to, "cancelled by "+cmp.Or(auth.UserOf(ctx).Name, "the user"))
		if ended || err != nil { // otherwise it has moved on
			return u, s.Status(err)
		}
	}
}

// Events returns the log of a job that is not queued.
func Events(ctx context.Context, u *cluster.Submission) *pb.LogsResponse {
	events := []cluster.Event{{At: u.Since, Message: strings.TrimSuffix(string(u.Phase)+": "+VisibleError(ctx, u), ": ")}}
	if u.Since.After(u.SubmittedAt) {
		events = slices.Insert(events, 0, cluster.Event{At: u.SubmittedAt, Message: "submitted"})
	}
	return &pb.LogsResponse{Events: convert.ToEvents(events)}
}
