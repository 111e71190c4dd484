package submissions

import (
	"context"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// describeCall copies the request's information about its client into op, such as the owner and the callbacks. During a
// rolling upgrade, it clears any fields that some coordinators cannot decode yet, and the client runs without those
// features.
func (s *Service) describeCall(ctx context.Context, r *pb.SubmitRequest, op *cluster.Submit) {
	op.Owner, op.RequestID = auth.UserOf(ctx).Name, r.RequestId
	op.Supervised, op.WithOptimizer = r.Supervised, r.WithOptimizer
	op.Callbacks = calls.FromStepCallbacks(r.StepCallbacks, op.Cost.Steps)
	op.Follows = cluster.Follows{Job: convert.Truncate(r.Follows.GetReference()), Epochs: r.Follows.GetEpochs(), Steps: r.Follows.GetSteps()}
	op.AttachKey = calls.Key(r.AttachKey)
	op.Call = cluster.Call{Leased: r.WantsLease, Digest: calls.Key(r.CallDigest), Scale: convert.Truncate(r.ScaleOverride)}
	// CanQueue is called only because it tries to raise the cluster's log version, so its error is ignored. Trim then
	// clears the fields that the log version still does not support.
	_ = s.Checker.CanQueue(ctx, op)
	s.State.Read(func(s *cluster.State) { s.Trim(op) })

	if op.WithOptimizer && op.Call.Leased && op.ModelBytes > 0 {
		// The optimizer's state is stored along with the model, so also count the size of Adam's two moment estimates.
		op.ModelBytes += int64(op.Cost.StateBytes) * 2 / 3
	}
}

// accepted completes the response to a request whose job has been queued, or that has attached to an existing job.
func (s *Service) accepted(ctx context.Context, op *cluster.Submit, id string, attached bool, answer *pb.SubmitResponse) (*pb.SubmitResponse, error) {
	s.Wake()
	j, err := s.State.Job(id)
	if err != nil {
		return nil, s.Status(err)
	}
	if attached {
		s.Audit(ctx, id, "attached to")
	}
	if attached && !j.Phase.Ended() && (j.MinWorkers != op.MinWorkers || j.MaxWorkers != op.MaxWorkers || j.PreferWorkers != op.PreferWorkers) {
		answer.Notes = append(answer.Notes, fmt.Sprintf("warning: job %s keeps its earlier range of %d to %d workers, because %v; submit it again after the upgrade to change the range",
			id, j.MinWorkers, j.MaxWorkers, cluster.ErrLogVersion))
	}

	answer.JobId, answer.Reference = id, cluster.Reference(id, j.SubmittedAt)
	answer.Lease, answer.Attached = j.Call.OwnersLease(), attached || j.Call.Attached
	answer.Finished = answer.Attached && j.Phase == cluster.Succeeded
	return answer, nil
}
