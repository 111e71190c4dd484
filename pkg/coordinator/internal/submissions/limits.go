package submissions

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// checkLimits returns an error if the job would exceed its user's quota. It does not read the job's data.
func (s *Service) checkLimits(ctx context.Context, r *pb.SubmitRequest) error {
	user := auth.UserOf(ctx).Name
	if r.ValidateOnly || s.State.Admits(user, r.RequestId, math.MaxInt) == nil || calls.MayAttach(s.State.Clone(), user, r.AttachKey) {
		return nil
	}
	head, _ := s.Intake.Read(ctx, intake.Request{Job: r}) // Ignore the error: validation reports an invalid job file later.
	return s.State.Admits(user, r.RequestId, head.MinWorkers)
}

// admits checks the user's quota like checkLimits. If the quota is exceeded, admits drops the user's abandoned uploads
// of the same job, and checks again. Its error is a gRPC status.
func (m *Manager) admits(ctx context.Context, r *pb.SubmitRequest) error {
	if m.checkLimits(ctx, r) == nil {
		return nil
	}
	m.dropPredecessorsOf(ctx, r)
	return m.Status(m.checkLimits(ctx, r))
}

func (m *Manager) isAtLimit(u *cluster.Submission) bool {
	return m.State.Admits(u.Owner, u.RequestID, 1) != nil
}

// dropPredecessorsOf drops the calling user's abandoned uploads of the job that r describes. See dropPredecessors.
func (m *Manager) dropPredecessorsOf(ctx context.Context, r *pb.SubmitRequest) {
	key := callKey(ctx, r.RequestId)
	isOther := func(u *cluster.Submission) bool {
		return u.Phase == cluster.Uploading && u.Owner == key.user && u.RequestID != key.id
	}
	if m.State.FindSubmission(isOther) == nil {
		return
	}
	if u, _ := m.describeSubmission(ctx, withoutFiles(r)); u != nil {
		m.dropPredecessors(ctx, u)
	}
}

// dropPredecessors drops earlier uploads of the same job whose clients have disconnected, so that a user can start over
// immediately.
//
// An earlier upload may block the new submission by using up disk space or the user's quota. In that case,
// dropPredecessors waits until it is clear whether that upload's client is still connected.
func (m *Manager) dropPredecessors(ctx context.Context, u *cluster.Submission) {
	const goneAfter = 5 * time.Second // Uploading clients send a heartbeat every second.

	began := time.Now()
	for _, other := range m.State.Submissions() {
		if other.Phase != cluster.Uploading || other.RequestID == u.RequestID || other.Owner != u.Owner || other.Name != u.Name || !slices.Equal(other.Settings, u.Settings) {
			continue
		}

		inDoubt := func() bool { return m.silence(other) > time.Since(began) && m.silence(other) < goneAfter }
		for (other.Upload != "" || m.isAtLimit(u)) && inDoubt() && ctxtime.Sleep(ctx, pollEvery) == nil {
		}
		if m.silence(other) >= goneAfter {
			// Ignore the error: Supervise drops the submission anyway after SilentAfter.
			_, _ = m.endSubmission(other, "", "its client has started over")
		}
	}
}
