package submissions

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Submit checks the job and its data, and queues it.
func (s *Service) Submit(ctx context.Context, r *pb.SubmitRequest) (answer *pb.SubmitResponse, err error) {
	m := s.Leading()
	if m == nil {
		return nil, s.Status(replica.ErrNotLeading)
	}
	if err := calls.CheckStepCallbacks(r.StepCallbacks); err != nil {
		return nil, err
	}
	defer func() { s.noteRefusal(ctx, r, err) }()

	key := callKey(ctx, r.RequestId)
	ctx, leave := m.requests.attend(ctx, key)
	defer leave()

	u, head := s.describeSubmission(ctx, r)
	own := s.submission(key)
	isNew := own == nil || own.Phase == cluster.Uploading
	if u != nil && isNew {
		if answer, err := s.attachByInput(ctx, m, r, u); answer != nil || err != nil {
			return answer, err
		}
	}

	if u == nil || u.Upload == "" { // before it is asked for files
		if err := m.admits(ctx, r); err != nil {
			return nil, err
		}
	}
	if u == nil || u.Upload == "" && head.Dataset != "" && len(head.Weights) > 0 { // the second is refused at once, for its weights
		return s.submit(ctx, r, "", nil)
	}
	if isNew && blobstore.IsID(r.DataRoot) { // nobody keeps room for the list of another user
		if err := s.Files.CheckOwnList(ctx, r.DataRoot); err != nil {
			return nil, jobcheck.Refusal(err)
		}
	}
	if isNew && u.Upload == "" && len(r.FileDigests) > 0 { // the client asks whether it must upload
		if err := s.Intake.CompareFiles(ctx, intake.Request{Job: r, Files: s.Checker.LocalFiles(auth.UserOf(ctx).Role), Cache: s.Checker.Cache}); err != nil {
			return nil, jobcheck.Refusal(err)
		}
	}

	if u.Detached {
		return s.submitDetached(ctx, m, r, u)
	}
	err = m.prepareInCall(ctx, u, func(ctx context.Context) (err error) {
		answer, err = s.submit(ctx, r, u.Input, nil)
		return err
	})
	return answer, err
}

// submitDetached stores a submission with its request, and waits for its preparation.
func (s *Service) submitDetached(ctx context.Context, m *Manager, r *pb.SubmitRequest, u *cluster.Submission) (_ *pb.SubmitResponse, err error) {
	if u.Request, err = proto.Marshal(r); err != nil {
		return nil, s.Status(err)
	}
	id, err := m.put(ctx, u)
	if err != nil {
		return nil, err
	}

	p := m.prepare(keyOf(u))
	switch {
	case id == "":
		return s.submit(ctx, r, "", nil) // a retry gets its job, if that has the same content
	case p == nil:
		return nil, status.Errorf(codes.Unavailable, "%s has changed meanwhile", id) // the retry finds out how
	}

	select {
	case <-p.done:
		return proto.CloneOf(p.answer), p.err
	case <-m.ctx.Done():
		return nil, s.Status(replica.ErrNotLeading)
	case <-ctx.Done():
		return nil, s.Status(ctx.Err())
	}
}

// submit is Submit for an admitted request. input is its cluster.Call.Input, and tried is as in calls.Planned.
func (s *Service) submit(ctx context.Context, written *pb.SubmitRequest, input string, tried []string) (*pb.SubmitResponse, error) {
	planned, err := s.expandMachines(ctx, written, tried)
	if err != nil {
		return nil, err
	}
	ctx, releaseCache := s.Files.HoldShards(ctx)
	defer releaseCache()
	r := planned.request
	checked, err := s.Checker.Check(ctx, r)
	if err != nil {
		return nil, err
	}
	op := &checked.Submit
	op.Notes = append(planned.notes, op.Notes...)
	advice := append(s.Intake.Unsearched(ctx, intake.Request{Job: r}), s.Checker.IdleWarning(op)...)
	estimate, err := s.EstimateBenchmark(ctx, r, op)
	if err != nil {
		return nil, err
	}
	answer := &pb.SubmitResponse{Notes: slices.Concat(op.Notes, advice), Benchmark: estimate}
	if r.ValidateOnly {
		return answer, nil
	}

	op.Settings = pathscope.RedactAll(op.Settings)
	s.describeCall(ctx, r, op)
	op.Call.Input = input
	id, retry, err := s.Attach(ctx, r, op)
	if err != nil {
		return nil, err
	}
	if id != "" {
		answer.Notes = slices.Concat(op.Notes, advice)
		return s.accepted(ctx, op, id, !retry, answer)
	}
	if planned.borrowed && op.Resumes == nil { // that job has other data, or a client
		return s.submit(ctx, written, input, append(tried, r.ScaleOverride))
	}

	if err := s.Files.EnsureRoom(op); err != nil {
		return nil, s.Status(err)
	}
	if err := s.Files.ReplicateUpload(ctx, op.DataRoot); err != nil {
		return nil, err
	}
	release, err := s.Files.StoreShards(ctx, op)
	if err != nil {
		return nil, err
	}
	defer release()
	answer.Notes = slices.Concat(op.Notes, advice)
	if op.Owner != "" {
		op.Notes = append(slices.Clip(op.Notes), "submitted by "+op.Owner)
	}
	id, err = s.Files.Propose(ctx, op)
	if err != nil {
		return nil, s.Status(err)
	}
	return s.accepted(ctx, op, id, op.Resumes != nil && op.Resumes.Job == id, answer)
}
