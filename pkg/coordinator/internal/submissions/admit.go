package submissions

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// admission holds the state of a submit request during the admitting stages, which run before the job's data are
// prepared. The function stages lists them.
type admission struct {
	*Manager
	request *pb.SubmitRequest
	head    intake.Head // the settings from the job file that are known without reading any data
	// entry is the record to store in the replicated state while the job is being prepared. It is nil if no such record
	// can be stored; describeSubmission lists the reasons.
	entry *cluster.Submission
	// isNew is false if the request is a retry, and the first attempt has already finished its upload.
	isNew bool
}

// attachRepeated handles a user who runs the same command again. If the request alone proves that it matches an earlier
// job, attachRepeated responds with that job, and no data are read.
func (a *admission) attachRepeated(ctx context.Context) (*pb.SubmitResponse, error) {
	if a.entry == nil || !a.isNew {
		return nil, nil
	}
	return a.attachByInput(ctx, a.request, a.entry)
}

// checkUserLimits rejects a job that would exceed its user's quota, before the client is asked to upload any files. If
// the files have already been uploaded, the quota is checked later, when the submission is stored.
func (a *admission) checkUserLimits(ctx context.Context) (*pb.SubmitResponse, error) {
	if a.entry != nil && a.entry.Upload != "" {
		return nil, nil
	}
	return nil, a.admits(ctx, a.request)
}

// queueUnlisted prepares and queues a job without first storing a submission for it in the replicated state. It does so
// in two cases, and otherwise passes the request on to the next stage:
//   - No submission can be stored for the request.
//   - The job's initial weights were not uploaded and cannot be downloaded, so validation is about to reject the job anyway.
func (a *admission) queueUnlisted(ctx context.Context) (*pb.SubmitResponse, error) {
	lacksWeights := a.entry != nil && a.entry.Upload == "" && a.head.Dataset != "" && len(a.head.Weights) > 0
	if a.entry != nil && (!lacksWeights || a.Checker.DownloadModels) {
		return nil, nil
	}
	return a.queue(ctx, a.request, "", nil)
}

// checkUploadOwner rejects a request that refers to another user's upload. It must run before the submission is stored,
// because storing it reserves disk space for the upload.
func (a *admission) checkUploadOwner(ctx context.Context) (*pb.SubmitResponse, error) {
	if !a.isNew || !blobstore.IsID(a.request.DataRoot) {
		return nil, nil
	}
	if err := a.Files.CheckOwnList(ctx, a.request.DataRoot); err != nil {
		return nil, jobcheck.Refusal(err)
	}
	return nil, nil
}

// compareFiles handles a client that has sent only the digests of its files, to find out whether it can skip the
// upload. If this coordinator does not have identical local files, compareFiles returns the error that makes the client
// upload them.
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

// listAndQueue stores the submission, so that users see it in the list of jobs. It then waits until the job's data are
// prepared and the job is queued.
func (a *admission) listAndQueue(ctx context.Context) (answer *pb.SubmitResponse, err error) {
	if a.entry.Detached {
		return a.submitDetached(ctx, a.request, a.entry)
	}
	err = a.prepareInCall(ctx, a.entry, func(ctx context.Context) (err error) {
		answer, err = a.replicateAndQueue(ctx, a.request, a.entry)
		return err
	})
	return answer, err
}

// submitDetached submits a job that is prepared even if its client disconnects. It stores the whole request with the
// submission, and then waits for the preparation to finish.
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
		// This request id already has a job. The queuing stages return that job if the request's content is the same.
		return m.queue(ctx, r, "", nil)
	case p == nil:
		// Unavailable makes the client retry, and the retry sees the submission's new state.
		return nil, status.Errorf(codes.Unavailable, "job %s changed while it was being submitted; try again", id)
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
