package submissions

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// admission is a request on its way through the admitting stages; see stages.
type admission struct {
	*Manager
	request *pb.SubmitRequest
	head    intake.Head // what the job file says, before any data are read
	// entry is the submission to store for the request. It is nil if the state cannot keep one; see describeSubmission.
	entry *cluster.Submission
	// isNew is false for the retry of a request whose submission is already past its upload.
	isNew bool
}

// attachRepeated answers a repeated call with its earlier job, if the request alone shows that it is the same call.
func (a *admission) attachRepeated(ctx context.Context) (*pb.SubmitResponse, error) {
	if a.entry == nil || !a.isNew {
		return nil, nil
	}
	return a.attachByInput(ctx, a.request, a.entry)
}

// checkUserLimits refuses a job that exceeds the limits of its user, before the client is asked to upload any files.
// If the files have arrived already, storing the submission checks the limits.
func (a *admission) checkUserLimits(ctx context.Context) (*pb.SubmitResponse, error) {
	if a.entry != nil && a.entry.Upload != "" {
		return nil, nil
	}
	return nil, a.admits(ctx, a.request)
}

// queueUnlisted runs the queuing stages at once for a request that gets no submission. Either the state cannot keep one, or
// the check is about to refuse the job because its start weights were not uploaded.
func (a *admission) queueUnlisted(ctx context.Context) (*pb.SubmitResponse, error) {
	lacksWeights := a.entry != nil && a.entry.Upload == "" && a.head.Dataset != "" && len(a.head.Weights) > 0
	if a.entry != nil && !lacksWeights {
		return nil, nil
	}
	return a.queue(ctx, a.request, "", nil)
}

// checkUploadOwner refuses the upload of another user. A submission reserves disk space for its upload, so this must come
// before the submission is stored.
func (a *admission) checkUploadOwner(ctx context.Context) (*pb.SubmitResponse, error) {
	if !a.isNew || !blobstore.IsID(a.request.DataRoot) {
		return nil, nil
	}
	if err := a.Files.CheckOwnList(ctx, a.request.DataRoot); err != nil {
		return nil, jobcheck.Refusal(err)
	}
	return nil, nil
}

// compareFiles serves a client that has sent the digests of its files to find out whether it must upload them. The refusal
// tells it to do so if this coordinator does not have the same files.
func (a *admission) compareFiles(ctx context.Context) (*pb.SubmitResponse, error) {
	if !a.isNew || a.entry.Upload != "" || len(a.request.FileDigests) == 0 {
		return nil, nil
	}
	files := a.Checker.LocalFiles(auth.UserOf(ctx).Role)
	if err := a.Intake.CompareFiles(ctx, intake.Request{Job: a.request, Files: files, Cache: a.Checker.Cache}); err != nil {
		return nil, jobcheck.Refusal(err)
	}
	return nil, nil
}

// listAndQueue stores the submission, so that users see it in the list of jobs, and waits for the queuing stages.
func (a *admission) listAndQueue(ctx context.Context) (answer *pb.SubmitResponse, err error) {
	if a.entry.Detached {
		return a.submitDetached(ctx, a.request, a.entry)
	}
	err = a.prepareInCall(ctx, a.entry, func(ctx context.Context) (err error) {
		answer, err = a.queue(ctx, a.request, a.entry.Input, nil)
		return err
	})
	return answer, err
}

// submitDetached stores a submission with its request, and waits for its preparation.
func (m *Manager) submitDetached(ctx context.Context, r *pb.SubmitRequest, u *cluster.Submission) (_ *pb.SubmitResponse, err error) {
	if u.Request, err = proto.Marshal(r); err != nil {
		return nil, m.Status(err)
	}
	id, err := m.put(ctx, u)
	if err != nil {
		return nil, err
	}

	p := m.prepare(keyOf(u))
	switch {
	case id == "":
		return m.queue(ctx, r, "", nil) // a retry gets its job, if that has the same content
	case p == nil:
		return nil, status.Errorf(codes.Unavailable, "%s has changed meanwhile", id) // the retry finds out how
	}

	select {
	case <-p.done:
		return proto.CloneOf(p.answer), p.err
	case <-m.ctx.Done():
		return nil, m.Status(replica.ErrNotLeading)
	case <-ctx.Done():
		return nil, m.Status(ctx.Err())
	}
}
