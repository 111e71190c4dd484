package coordinator

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// submissionsVersion is the log version that has submissions.
const submissionsVersion = 7

// Submit checks the job and its data, and queues it.
func (s *jobs) Submit(ctx context.Context, r *pb.SubmitRequest) (answer *pb.SubmitResponse, err error) {
	l := s.c.leading.Load()
	if l == nil {
		return nil, s.c.toStatus(replica.ErrNotLeading)
	}
	if err := calls.CheckStepCallbacks(r.StepCallbacks); err != nil {
		return nil, err
	}
	defer func() { s.c.noteRefusal(ctx, r, err) }()

	key := callKey(ctx, r.RequestId)
	ctx, leave := l.requests.attend(ctx, key)
	defer leave()

	u, head := s.c.describeSubmission(ctx, r)
	own := s.c.submission(key)
	isNew := own == nil || own.Phase == cluster.Uploading
	if u != nil && isNew {
		if answer, err := s.attachByInput(ctx, l, r, u); answer != nil || err != nil {
			return answer, err
		}
	}

	if u == nil || u.Upload == "" { // before it is asked for files
		if err := l.admits(ctx, r); err != nil {
			return nil, err
		}
	}
	if u == nil || u.Upload == "" && head.Dataset != "" && len(head.Weights) > 0 { // the second is refused at once, for its weights
		return s.submit(ctx, r, "", nil)
	}
	if isNew && blobstore.IsID(r.DataRoot) { // nobody keeps room for the list of another user
		if err := s.c.files.CheckOwnList(ctx, r.DataRoot); err != nil {
			return nil, jobcheck.Refusal(err)
		}
	}
	if isNew && u.Upload == "" && len(r.FileDigests) > 0 { // the client asks whether it must upload
		if err := s.c.intake.CompareFiles(ctx, intake.Request{Job: r, Files: s.c.filesFor(auth.UserOf(ctx).Role), Cache: s.c.conf.preparedDir()}); err != nil {
			return nil, jobcheck.Refusal(err)
		}
	}

	if u.Detached {
		return s.submitDetached(ctx, l, r, u)
	}
	err = l.prepareInCall(ctx, u, func(ctx context.Context) (err error) {
		answer, err = s.submit(ctx, r, u.Input, nil)
		return err
	})
	return answer, err
}

// submitDetached stores a submission with its request, and waits for its preparation.
func (s *jobs) submitDetached(ctx context.Context, l *leader, r *pb.SubmitRequest, u *cluster.Submission) (_ *pb.SubmitResponse, err error) {
	if u.Request, err = proto.Marshal(r); err != nil {
		return nil, s.c.toStatus(err)
	}
	id, err := l.put(ctx, u)
	if err != nil {
		return nil, err
	}

	p := l.prepare(keyOf(u))
	switch {
	case id == "":
		return s.submit(ctx, r, "", nil) // a retry gets its job, if that has the same content
	case p == nil:
		return nil, status.Errorf(codes.Unavailable, "%s has changed meanwhile", id) // the retry finds out how
	}

	select {
	case <-p.done:
		return proto.CloneOf(p.answer), p.err
	case <-l.ctx.Done():
		return nil, s.c.toStatus(replica.ErrNotLeading)
	case <-ctx.Done():
		return nil, s.c.toStatus(ctx.Err())
	}
}

// checkListed lists the check of a request that leads to no job of its own, while work runs.
func (l *leader) checkListed(ctx context.Context, r *pb.SubmitRequest, work func(context.Context) error) error {
	r = proto.CloneOf(r)
	r.ValidateOnly = true
	if u, _ := l.c.describeSubmission(ctx, r); u != nil {
		return l.prepareInCall(ctx, u, work)
	}
	return work(ctx)
}

// putUploading stores the submission of a request whose files are still to come, if the state can keep it. upload is the id of
// their list, once its room is checked. The error is a gRPC status.
func (l *leader) putUploading(ctx context.Context, r *pb.SubmitRequest, upload string) (id string, err error) {
	key := callKey(ctx, r.RequestId)
	l.requests.change(key, func(q *request) { q.heard = time.Now() })
	if own := l.c.submission(key); own != nil && own.Phase == cluster.Uploading && own.Upload == upload {
		return own.ID, nil
	}

	u, _ := l.c.describeSubmission(ctx, withoutFiles(r))
	if u == nil {
		return "", nil
	}
	u.Phase, u.Upload = cluster.Uploading, upload
	return l.put(ctx, u)
}

func withoutFiles(r *pb.SubmitRequest) *pb.SubmitRequest {
	return &pb.SubmitRequest{RequestId: r.RequestId, JobYaml: r.JobYaml, FileName: r.FileName, Overrides: r.Overrides, AttachKey: r.AttachKey, ValidateOnly: r.ValidateOnly}
}

// admits is Coordinator.admits without the predecessors of a request. Its error is a gRPC status.
func (l *leader) admits(ctx context.Context, r *pb.SubmitRequest) error {
	if l.c.admits(ctx, r) == nil {
		return nil
	}
	l.dropPredecessorsOf(ctx, r)
	return l.c.toStatus(l.c.admits(ctx, r))
}

// dropPredecessorsOf is dropPredecessors for a request.
func (l *leader) dropPredecessorsOf(ctx context.Context, r *pb.SubmitRequest) {
	key := callKey(ctx, r.RequestId)
	isOther := func(u *cluster.Submission) bool {
		return u.Phase == cluster.Uploading && u.Owner == key.user && u.RequestID != key.id
	}
	if l.c.fsm.FindSubmission(isOther) == nil {
		return
	}
	if u, _ := l.c.describeSubmission(ctx, withoutFiles(r)); u != nil {
		l.dropPredecessors(ctx, u)
	}
}

// put stores a submission, if the limits of its owner allow it. It returns no id if the request has a job. The error is a gRPC status.
func (l *leader) put(ctx context.Context, u *cluster.Submission) (id string, err error) {
	old := l.c.submission(keyOf(u))
	if old == nil {
		l.dropPredecessors(ctx, u)
	}
	if err := ctx.Err(); err != nil { // its client may have withdrawn it already
		return "", l.c.toStatus(err)
	}

	op := &cluster.PutSubmission{Submission: *u}
	op.Submission.MayAttach = l.isAtLimit(u) && calls.MayRepeat(l.c.fsm.Clone(), u)
	id, err = l.c.files.Propose(ctx, op)
	if id != "" && (old == nil || old.Phase != u.Phase) {
		l.log.Info("job "+string(u.Phase), zap.String("job", id), zap.String("owner", u.Owner))
	}
	l.c.files.AdmitSubmitted(ctx) // so that its end is noticed, however soon that is
	return id, l.c.toStatus(err)
}

func (l *leader) isAtLimit(u *cluster.Submission) bool {
	return l.c.fsm.Admits(u.Owner, u.RequestID, 1) != nil
}

// dropPredecessors drops the uploads of the same job whose clients have gone, so that a user can start over at once. If one may
// keep u out, it waits until that is known.
func (l *leader) dropPredecessors(ctx context.Context, u *cluster.Submission) {
	const goneAfter = 5 * time.Second // five heartbeats

	began := time.Now()
	for _, other := range l.c.fsm.Submissions() {
		if other.Phase != cluster.Uploading || other.RequestID == u.RequestID || other.Owner != u.Owner || other.Name != u.Name || !slices.Equal(other.Settings, u.Settings) {
			continue
		}

		inDoubt := func() bool { return l.silence(other) > time.Since(began) && l.silence(other) < goneAfter }
		for (other.Upload != "" || l.isAtLimit(u)) && inDoubt() && ctxtime.Sleep(ctx, pollEvery) == nil {
		}
		if l.silence(other) >= goneAfter {
			_, _ = l.endSubmission(other, "", "its client has started over") // or after silentAfter
		}
	}
}

// describeSubmission returns what the state keeps of a request whose files have arrived. It returns nil if the request has a mistake
// that the check reports at once, or if the state cannot keep it.
func (c *Coordinator) describeSubmission(ctx context.Context, r *pb.SubmitRequest) (*cluster.Submission, intake.Head) {
	state := c.fsm.Clone()
	isTemporary := c.conf.BaseInPlace // the cluster ends with its only client
	if r.DataRoot == blobstore.Unsent || isTemporary || !state.Writes(submissionsVersion) {
		return nil, intake.Head{}
	}

	read := &pb.SubmitRequest{JobYaml: r.JobYaml, FileName: r.FileName, Overrides: r.Overrides}
	if r.Upload != nil && r.Upload.List == nil {
		read.Upload = intake.Abridged(r.Upload)
	}
	head, err := c.intake.Read(ctx, intake.Request{Job: read})
	if err != nil {
		return nil, head
	}

	who, texts := auth.UserOf(ctx), append([]string{string(r.JobYaml)}, r.Overrides...)
	hasSecrets := !slices.Equal(pathscope.RedactAll(texts), texts) // which the log must not keep
	u := &cluster.Submission{Phase: cluster.Preparing, Name: cmp.Or(head.Name, "job"), Owner: who.Name, Role: who.Role.String(), RequestID: r.RequestId,
		Priority: head.Priority, MinWorkers: head.MinWorkers, Settings: settingsOf(r), CheckOnly: r.ValidateOnly}
	if !r.ValidateOnly {
		u.AttachKey, u.Detached = calls.Key(r.AttachKey), r.Detach && !hasSecrets
	}

	if r.Upload != nil {
		if u.Upload, err = c.ownList(ctx, r); err != nil {
			return nil, head
		}
	} else if blobstore.IsID(r.DataRoot) {
		u.Upload = r.DataRoot
	}

	var version cluster.DataVersion
	if name, number, err := pathscope.ParseData(head.Dataset); err == nil {
		if version, err = state.DataVersion(name, number); err == nil { // the check reports an unknown one
			u.Data = cluster.DataRef(name, version.Number)
		}
	}
	identify(u, r, head, version.Root)
	return u, head
}

// settingsOf returns the overrides of a request as its job will list them, but shortened.
func settingsOf(r *pb.SubmitRequest) (settings []string) {
	for _, s := range pathscope.RedactAll(r.Overrides) {
		if s != defaults.DropField {
			settings = append(settings, convert.Truncate(s))
		}
	}
	return settings
}
