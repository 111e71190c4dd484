package submissions

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// When a user runs the same command again, the new request should continue the earlier job. This file implements the
// fast path, which finds that job by a digest of the request and of its files (cluster.Call.Input). If that finds no
// job, the data are prepared, and package calls compares the prepared results.

// identify computes the digests by which a repeated request is recognized. u.Digest covers the request. u.Input also
// covers the job's data, and is set only if the data can be identified without reading them. dataset is the data root
// of the job's named dataset, if it uses one.
func identify(u *cluster.Submission, r *pb.SubmitRequest, head intake.Head, dataset string) {
	content := proto.CloneOf(r) // Clear the fields that may differ between two runs of the same command.
	content.FileName, content.RequestId = head.Name, ""
	content.PackedImages, content.TableBytes, content.AppliedOverrides = 0, 0, nil
	content.Detach, content.ResumeCancelled, content.WantsLease = false, false, false
	content.FindOnly, content.WrittenYaml, content.Notes = false, nil, nil
	if content.ScaleOverride == "" { // Release 0.12 sent no digest for such a request.
		content.CallDigest = ""
	}
	content.Supervised, content.StepCallbacks, content.WithOptimizer = false, nil, false

	var complete bool
	switch {
	case head.Dataset != "" && len(head.Weights) == 0, head.Dataset == "" && coversFiles(r.FileDigests, head):
		// Clear the data root, so that the digest is the same before and after the files are uploaded.
		content.DataRoot, complete = "", true
	case r.Upload != nil || blobstore.IsID(r.DataRoot):
		complete = true
	}

	text, err := proto.MarshalOptions{Deterministic: true}.Marshal(content)
	u.Digest = calls.Key(string(text))
	if complete && err == nil && u.AttachKey != "" {
		u.Input = inputDigest(u.Digest, u.Data, dataset)
	}
}

// inputWithRemovedData returns the Input of a request whose named dataset does not exist. The dataset may have been
// removed after the job of an earlier, identical request succeeded. That job still records which files it read, so the
// request can be matched with it and collect its result. If there is no such job, the result is empty.
func inputWithRemovedData(s *cluster.State, u *cluster.Submission) string {
	for _, j := range slices.Backward(s.OfCaller(u.Owner, u.AttachKey)) {
		if j.AwaitsCollection() && j.Call.Input == inputDigest(u.Digest, j.Data, j.DataRoot) {
			return j.Call.Input
		}
	}
	return ""
}

// inputDigest combines the digest of a request with the version and the data root of its named dataset, if it has one.
func inputDigest(request, version, root string) string { return calls.Key(request + version + root) }

// coversFiles reports whether digests has an entry for every data file and weights file of the job. The keys of digests
// have the form "field: file".
func coversFiles(digests map[string]string, head intake.Head) bool {
	var covered []string
	for key := range digests {
		_, file, _ := strings.Cut(key, ": ")
		covered = append(covered, file)
	}

	files := slices.AppendSeq(slices.Clone(head.Data), maps.Values(head.Weights))
	return len(covered) > 0 && !slices.ContainsFunc(files, func(file string) bool { return !slices.Contains(covered, file) })
}

// attachByInput looks for an earlier job with the same request digest, and attaches the client to that job without
// reading any data. It returns a nil response if the request must go through normal validation.
func (m *Manager) attachByInput(ctx context.Context, r *pb.SubmitRequest, u *cluster.Submission) (*pb.SubmitResponse, error) {
	if err := m.awaitOrphans(ctx, u); err != nil {
		return nil, m.Status(err)
	}
	j := calls.ByInput(m.State.Clone(), u.Owner, u.AttachKey, u.Input)
	if j == nil {
		return nil, nil
	}

	// Copy only the fields that Attach needs from the existing job.
	op := &cluster.Submit{Name: j.Name, Spec: j.Spec, Texts: j.Texts, Data: j.Data, Cost: j.Cost, Fed: j.Fed,
		TrainManifest: j.TrainManifest, TestManifest: j.TestManifest, ValidationManifest: j.ValidationManifest,
		Lanes: j.Lanes, MinWorkers: j.MinWorkers, MaxWorkers: j.MaxWorkers, PreferWorkers: j.PreferWorkers}
	m.describeCall(ctx, r, op)
	op.Call.Input = u.Input
	op.Call.Digest, op.Call.Scale = j.Call.Digest, j.Call.Scale // Keep the existing job's plan for "machines: all".
	id, retry, err := m.Attach(ctx, r, op)
	if id == "" || err != nil {
		return nil, err
	}

	if own := m.submission(keyOf(u)); own != nil && own.Phase == cluster.Uploading {
		m.drop(own, nil)
	}
	return m.accepted(ctx, op, id, !retry, &pb.SubmitResponse{Notes: op.Notes})
}

// awaitOrphans waits for any earlier run of the same command that is still being prepared after losing its client. The
// new submission can then take over the resulting job instead of creating a duplicate.
func (m *Manager) awaitOrphans(ctx context.Context, u *cluster.Submission) error {
	isOrphan := func(other *cluster.Submission) bool {
		isSameCall := u.AttachKey != "" && other.AttachKey == u.AttachKey && other.Owner == u.Owner && other.Digest == u.Digest
		return isSameCall && other.RequestID != u.RequestID && other.Phase == cluster.Preparing && other.Detached && m.requests.get(keyOf(other)).calls == 0
	}

	for {
		all := m.State.Submissions()
		i := slices.IndexFunc(all, isOrphan)
		if i < 0 {
			return nil
		}
		if own := m.submission(keyOf(u)); own != nil && own.Phase == cluster.Uploading {
			// Ignore the error: Supervise drops the submission anyway after SilentAfter.
			_, _ = m.endSubmission(own, "", "it repeats the call of "+all[i].ID)
		}

		now := m.requests.get(keyOf(all[i])).progress
		progress.Report(ctx, "waiting for "+all[i].ID+" of the same call: "+cmp.Or(now.GetDoing(), "preparing"), now.GetDone(), now.GetTotal())
		if err := ctxtime.Sleep(ctx, pollEvery); err != nil {
			return err
		}
		if m.ctx.Err() != nil {
			return replica.ErrNotLeading
		}
	}
}
