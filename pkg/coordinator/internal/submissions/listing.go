package submissions

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// LogVersion is the Raft log version that introduced submissions.
const LogVersion = 7

// CheckListed runs the given validation function, and meanwhile shows the request to users as a submission that is
// being prepared. It is for requests that are validated but do not become a job themselves, such as hyperparameter
// searches.
func (m *Manager) CheckListed(ctx context.Context, r *pb.SubmitRequest, work func(context.Context) error) error {
	r = proto.CloneOf(r)
	r.ValidateOnly = true
	if u, _ := m.describeSubmission(ctx, r); u != nil {
		return m.prepareInCall(ctx, u, work)
	}
	return work(ctx)
}

// putUploading stores a submission in the uploading phase for a request whose files have not arrived yet. It returns an
// empty id if no submission can be stored. upload is the id of the upload's file list, or "" if disk space for the
// upload has not been checked yet. The error is a gRPC status.
func (m *Manager) putUploading(ctx context.Context, r *pb.SubmitRequest, upload string) (id string, err error) {
	key := callKey(ctx, r.RequestId)
	m.requests.change(key, func(q *request) { q.lastSeen = time.Now() })
	if own := m.submission(key); own != nil && own.Phase == cluster.Uploading && own.Upload == upload {
		return own.ID, nil
	}

	u, _ := m.describeSubmission(ctx, withoutFiles(r))
	if u == nil {
		return "", nil
	}
	u.Phase, u.Upload = cluster.Uploading, upload
	return m.put(ctx, u)
}

func withoutFiles(r *pb.SubmitRequest) *pb.SubmitRequest {
	return &pb.SubmitRequest{RequestId: r.RequestId, JobYaml: r.JobYaml, FileName: r.FileName, Overrides: r.Overrides, AttachKey: r.AttachKey, ValidateOnly: r.ValidateOnly}
}

// put stores a submission in the replicated state, if its owner's quota allows it. It returns an empty id if the
// request already has a job. The error is a gRPC status.
func (m *Manager) put(ctx context.Context, u *cluster.Submission) (id string, err error) {
	old := m.submission(keyOf(u))
	if old == nil {
		m.dropPredecessors(ctx, u)
	}
	// Store nothing for a canceled RPC, because the client may already have withdrawn the submission.
	if err := ctx.Err(); err != nil {
		return "", m.Status(err)
	}

	op := &cluster.PutSubmission{Submission: *u}
	op.Submission.MayAttach = m.isAtLimit(u) && calls.MayRepeat(m.State.Clone(), u)
	id, err = m.Files.Propose(ctx, op)
	if id != "" && (old == nil || old.Phase != u.Phase) {
		m.Log.Info("job "+string(u.Phase), zap.String("job", id), zap.String("owner", u.Owner))
	}
	// Register the upload with the file store right away, so that the store notices the submission's end even if that
	// comes very soon.
	m.Files.AdmitSubmitted(ctx)
	return id, m.Status(err)
}

// describeSubmission builds the record that represents a request in the replicated state while its data are prepared.
//
// It returns nil if the request has an error that validation will report immediately. It also returns nil if
// submissions cannot be stored, because the cluster is temporary or its log version is too old.
func (s *Service) describeSubmission(ctx context.Context, r *pb.SubmitRequest) (*cluster.Submission, intake.Head) {
	state := s.State.Clone()
	if r.DataRoot == blobstore.Unsent || s.Temporary || !state.Writes(LogVersion) {
		return nil, intake.Head{}
	}

	read := &pb.SubmitRequest{JobYaml: r.JobYaml, FileName: r.FileName, Overrides: r.Overrides}
	if r.Upload != nil && r.Upload.List == nil {
		read.Upload = intake.Abridged(r.Upload)
	}
	head, err := s.Intake.Read(ctx, intake.Request{Job: read})
	if err != nil {
		return nil, head
	}

	who, texts := auth.UserOf(ctx), append([]string{string(r.JobYaml)}, r.Overrides...)
	// A request with credentials must not be written to the Raft log, so it cannot be detached.
	hasSecrets := !slices.Equal(pathscope.RedactAll(texts), texts)
	u := &cluster.Submission{Phase: cluster.Preparing, Name: cmp.Or(head.Name, "job"), Owner: who.Name, Role: who.Role.String(), RequestID: r.RequestId,
		Priority: head.Priority, MinWorkers: head.MinWorkers, Settings: settingsOf(r), CheckOnly: r.ValidateOnly}
	if !r.ValidateOnly {
		u.AttachKey, u.Detached = calls.Key(r.AttachKey), r.Detach && !hasSecrets
	}

	if r.Upload != nil {
		if u.Upload, err = s.ownList(ctx, r); err != nil {
			return nil, head
		}
	} else if blobstore.IsID(r.DataRoot) {
		u.Upload = r.DataRoot
	}

	var version cluster.DataVersion
	if name, number, err := pathscope.ParseData(head.Dataset); err == nil {
		// Ignore an unknown dataset here, because validation reports it later.
		if version, err = state.DataVersion(name, number); err == nil {
			u.Data = cluster.DataRef(name, version.Number)
		}
	}
	identify(u, r, head, version.Root)
	if head.Dataset != "" && u.Data == "" {
		u.Input = inputWithRemovedData(state, u)
	}
	return u, head
}

// settingsOf returns a request's setting overrides for display, with credentials redacted and long values truncated.
func settingsOf(r *pb.SubmitRequest) (settings []string) {
	for _, s := range pathscope.RedactAll(r.Overrides) {
		if s != defaults.DropVersion {
			settings = append(settings, convert.Truncate(s))
		}
	}
	return settings
}
