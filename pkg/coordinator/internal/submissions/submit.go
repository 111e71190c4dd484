package submissions

import (
	"context"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// stage is one step of a submission. It returns an answer or an error to end the submission, and neither to let the next
// stage run. The error is a gRPC status.
type stage[T any] func(T, context.Context) (*pb.SubmitResponse, error)

// stages returns the stages of a submission in their order.
//
// The admitting stages (admit.go) run during the client's RPC. They answer or refuse what they can before the data are prepared,
// and the last of them starts the queuing stages (queue.go). Those may take hours. If the submission is detached, they continue
// without the client, and a new leader runs them again from the beginning.
func stages() (admitting []stage[*admission], queuing []stage[*candidate]) {
	admitting = []stage[*admission]{
		(*admission).attachRepeated,
		(*admission).checkUserLimits,
		(*admission).queueUnlisted,
		(*admission).checkUploadOwner,
		(*admission).compareFiles,
		(*admission).listAndQueue,
	}
	queuing = []stage[*candidate]{
		(*candidate).chooseMachines,
		(*candidate).checkJob,
		(*candidate).advise,
		(*candidate).attachPrepared,
		(*candidate).replanBorrowed,
		(*candidate).replicateData,
		(*candidate).commit,
	}
	return admitting, queuing
}

// runStages runs stages until one of them ends the submission. The last stage always does.
func runStages[T any](ctx context.Context, state T, stages []stage[T]) (answer *pb.SubmitResponse, err error) {
	for _, run := range stages {
		answer, err = run(state, ctx)
		if answer != nil || err != nil {
			break
		}
	}
	return answer, err
}

// Submit checks a job and its data, and queues it. It implements the RPC Jobs.Submit.
func (s *Service) Submit(ctx context.Context, r *pb.SubmitRequest) (answer *pb.SubmitResponse, err error) {
	m := s.Leading()
	if m == nil {
		return nil, s.Status(replica.ErrNotLeading)
	}
	if err := calls.CheckStepCallbacks(r.StepCallbacks); err != nil {
		return nil, err
	}
	defer func() { s.noteRefusal(ctx, r, err) }()

	ctx, leave := m.Attend(ctx, r.RequestId)
	defer leave()

	a := &admission{Manager: m, request: r}
	a.entry, a.head = s.describeSubmission(ctx, r)
	stored := s.submission(callKey(ctx, r.RequestId))
	a.isNew = stored == nil || stored.Phase == cluster.Uploading

	admitting, _ := stages()
	return runStages(ctx, a, admitting)
}

// queue runs the queuing stages for an admitted request. input becomes the job's cluster.Call.Input. tried lists the plans of
// earlier jobs that have turned out not to fit; see calls.Planned.
func (s *Service) queue(ctx context.Context, r *pb.SubmitRequest, input string, tried []string) (*pb.SubmitResponse, error) {
	// Until the job is committed, nothing else keeps its upload and its shards from being evicted.
	ctx, release := s.Files.HoldShards(ctx)
	defer release()

	_, queuing := stages()
	return runStages(ctx, &candidate{Service: s, written: r, input: input, tried: tried}, queuing)
}
