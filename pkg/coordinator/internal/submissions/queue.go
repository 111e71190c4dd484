package submissions

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// candidate is a job on its way through the queuing stages; see stages.
type candidate struct {
	*Service
	written *pb.SubmitRequest // as the client sent it
	input   string
	tried   []string

	// The stages fill in the other fields, in this order.
	plan     expansion             // the request with a definite number of machines
	op       *cluster.Submit       // the command that queues the job
	advice   []string              // notes for the client that do not go into the job's log
	estimate *pb.BenchmarkEstimate // nil unless the job is a benchmark
}

// answer returns the response with the notes that the job has so far.
func (c *candidate) answer() *pb.SubmitResponse {
	return &pb.SubmitResponse{Notes: slices.Concat(c.op.Notes, c.advice), Benchmark: c.estimate}
}

// chooseMachines replaces "machines: all" with a plan for the workers of this cluster.
func (c *candidate) chooseMachines(ctx context.Context) (_ *pb.SubmitResponse, err error) {
	c.plan, err = c.expandMachines(ctx, c.written, c.tried)
	return nil, err
}

// checkJob checks the job and prepares its data. This is the stage that takes long.
func (c *candidate) checkJob(ctx context.Context) (*pb.SubmitResponse, error) {
	checked, err := c.Checker.Check(ctx, c.plan.request)
	if err != nil {
		return nil, err
	}
	c.op = &checked.Submit
	c.op.Notes = append(c.plan.notes, c.op.Notes...)
	return nil, nil
}

// advise collects the warnings and the estimate for the client. A request that only validates its job ends here.
func (c *candidate) advise(ctx context.Context) (_ *pb.SubmitResponse, err error) {
	r := c.plan.request
	c.advice = append(c.Intake.Unsearched(ctx, intake.Request{Job: r}), c.Checker.IdleWarning(c.op)...)
	c.estimate, err = c.EstimateBenchmark(ctx, r, c.op)
	if err != nil || !r.ValidateOnly {
		return nil, err
	}
	return c.answer(), nil
}

// attachPrepared answers a repeated call with its earlier job, now that the prepared data and the resolved settings can be compared.
func (c *candidate) attachPrepared(ctx context.Context) (*pb.SubmitResponse, error) {
	c.op.Settings = pathscope.RedactAll(c.op.Settings)
	c.describeCall(ctx, c.plan.request, c.op)
	c.op.Call.Input = c.input

	id, retry, err := c.Attach(ctx, c.plan.request, c.op)
	if id == "" || err != nil {
		return nil, err
	}
	return c.accepted(ctx, c.op, id, !retry, c.answer())
}

// replanBorrowed starts over if the plan was borrowed from an earlier job that this one does not continue after all. That job
// has other data, or still has a client.
func (c *candidate) replanBorrowed(ctx context.Context) (*pb.SubmitResponse, error) {
	if !c.plan.borrowed || c.op.Resumes != nil {
		return nil, nil
	}
	return c.queue(ctx, c.written, c.input, append(c.tried, c.plan.request.ScaleOverride))
}

// replicateData checks that there is disk space for the job, and copies its upload to a quorum of the coordinators.
func (c *candidate) replicateData(ctx context.Context) (*pb.SubmitResponse, error) {
	if err := c.Files.EnsureRoom(c.op); err != nil {
		return nil, c.Status(err)
	}
	return nil, c.Files.ReplicateUpload(ctx, c.op.DataRoot)
}

// commit stores the job's shards, and commits the job through Raft.
func (c *candidate) commit(ctx context.Context) (*pb.SubmitResponse, error) {
	op := c.op
	release, err := c.Files.StoreShards(ctx, op)
	if err != nil {
		return nil, err
	}
	defer release()

	// The client need not be told its own name, so that note goes only into the job's log.
	answer := c.answer()
	if op.Owner != "" {
		op.Notes = append(slices.Clip(op.Notes), "submitted by "+op.Owner)
	}

	id, err := c.Files.Propose(ctx, op)
	if err != nil {
		return nil, c.Status(err)
	}
	return c.accepted(ctx, op, id, op.Resumes != nil && op.Resumes.Job == id, answer)
}
