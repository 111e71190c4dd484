package submissions

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// stage is one step in submitting a job. A stage that returns a response or an error ends the submission. If it returns
// neither, the next stage runs. The error is a gRPC status.
type stage[T any] func(T, context.Context) (*pb.SubmitResponse, error)

// stages returns the stages of submitting a job, in order.
//
// The admitting stages (admit.go) run during the client's RPC. They answer or reject the request early if that is
// possible without preparing the data. The last admitting stage starts the queuing stages (queue.go), which may take
// hours. If the client asked to detach, the queuing stages continue without the client, and a new leader restarts them
// from the beginning.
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
		(*candidate).continueOlder,
		(*candidate).adoptEarlier,
		(*candidate).replanBorrowed,
		(*candidate).replicateData,
		(*candidate).commit,
	}
	return admitting, queuing
}

// runStages runs the stages in order until one returns a response or an error. The last stage always returns one of the
// two.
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
	// Without a lease, the cluster keeps no optimizer state, so such a client can get it only in its callbacks.
	if r.WithOptimizer && !r.WantsLease && !r.Supervised {
		return nil, status.Error(codes.FailedPrecondition, "the request has with_optimizer, but the cluster keeps the optimizer's state only for a client with a lease; set wants_lease too")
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

// queue runs the queuing stages for a request that has been admitted. input is the digest of the request and its data,
// which is stored as the job's cluster.Call.Input. tried lists the plans for "machines: all" that were copied from
// earlier jobs and turned out not to apply.
func (s *Service) queue(ctx context.Context, r *pb.SubmitRequest, input string, tried []string) (*pb.SubmitResponse, error) {
	// Keep the job's upload and shards from being evicted. Nothing else protects them until the job is committed.
	ctx, release := s.Files.HoldShards(ctx)
	defer release()

	_, queuing := stages()
	return runStages(ctx, &candidate{Service: s, written: r, input: input, tried: tried}, queuing)
}
