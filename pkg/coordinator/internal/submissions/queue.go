package submissions

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// candidate holds the state of a job during the queuing stages, which prepare its data and commit it. The function
// stages lists them.
type candidate struct {
	*Service
	written *pb.SubmitRequest // the request as the client sent it
	input   string
	tried   []string

	// The queuing stages fill in the following fields, in the order in which they are declared.
	plan     expansion             // the request with "machines: all" resolved
	op       *cluster.Submit       // the command that queues the job
	advice   []string              // notes that are shown to the client but not stored in the job's log
	estimate *pb.BenchmarkEstimate // nil unless the job is a benchmark
}

// answer returns a response that contains the notes collected so far.
func (c *candidate) answer() *pb.SubmitResponse {
	return &pb.SubmitResponse{Notes: slices.Concat(c.op.Notes, c.advice), Benchmark: c.estimate}
}

// chooseMachines replaces "machines: all" with a plan for the workers of this cluster.
func (c *candidate) chooseMachines(ctx context.Context) (_ *pb.SubmitResponse, err error) {
	c.plan, err = c.expandMachines(ctx, c.written, c.tried)
	return nil, err
}

// checkJob validates the job and prepares its data. This is the slowest stage.
func (c *candidate) checkJob(ctx context.Context) (*pb.SubmitResponse, error) {
	checked, err := c.Checker.Check(ctx, c.plan.request)
	if err != nil {
		return nil, err
	}
	c.op = &checked.Submit
	c.op.Notes = append(c.plan.notes, c.op.Notes...)
	c.op.Settings = append(appliedSettings(c.written), c.op.Settings...)
	return nil, nil
}

// maxAppliedSettings limits how many of the overrides that a client has applied go into the Raft log.
const maxAppliedSettings = 64

// appliedSettings returns the overrides that the client has already applied to the job. Nothing has validated them, so
// it limits their size, and drops the setting with which the cluster marks a benchmark.
func appliedSettings(r *pb.SubmitRequest) (settings []string) {
	for _, s := range pathscope.RedactAll(r.AppliedOverrides) {
		if len(settings) < maxAppliedSettings && !intake.IsBenchmark(&cluster.Job{Settings: []string{s}}) {
			settings = append(settings, convert.Truncate(s))
		}
	}
	return settings
}

// advise collects warnings and, for a benchmark, the estimated step times. A validate-only request ends at this stage.
func (c *candidate) advise(ctx context.Context) (_ *pb.SubmitResponse, err error) {
	r := c.plan.request
	c.advice = append(c.Intake.Unsearched(ctx, intake.Request{Job: r}), c.Checker.IdleWarning(c.op)...)
	c.estimate, err = c.EstimateBenchmark(ctx, r, c.op)
	if err != nil || !r.ValidateOnly {
		return nil, err
	}
	return c.answer(), nil
}

// attachPrepared handles a user who runs the same command again. If an earlier job has the same prepared data and
// resolved settings, attachPrepared responds with that job instead of queuing a new one.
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

// replanBorrowed restarts the queuing stages if the plan for "machines: all" was copied from an earlier job that this
// request does not continue after all. That happens if the earlier job has different data, or if its client is still
// connected.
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

// commit stores the job's data shards in the file store, and then commits the job through Raft.
func (c *candidate) commit(ctx context.Context) (*pb.SubmitResponse, error) {
	op := c.op
	release, err := c.Files.StoreShards(ctx, op)
	if err != nil {
		return nil, err
	}
	defer release()

	answer := c.answer()
	id, err := c.Files.Propose(ctx, op)
	if err != nil {
		return nil, c.Status(err)
	}
	return c.accepted(ctx, op, id, op.Resumes != nil && op.Resumes.Job == id, answer)
}
