package jobbench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// cleanupTimeout limits the deletion of the benchmark's jobs. It is long enough to outlast a leader election.
	cleanupTimeout = 30 * time.Second
	// commitDelay is how long to wait after a failed submission before cleaning up, because the leader may still commit
	// the job after the caller has disconnected.
	commitDelay = time.Second
)

var errNoWorkers = errors.New("the benchmark's trial job did not get its workers")

// trials runs the jobs of one benchmark.
type trials struct {
	conn    *runner.Conn
	log     io.Writer
	spec    *job.Spec
	request *pb.SubmitRequest
	name    string // name is the unique job name that all trials of this benchmark share.
	steps   int
	wait    time.Duration
}

// submit queues a short benchmark run of the job on the given number of workers. If that number is 0, it only validates
// the job.
func (t *trials) submit(ctx context.Context, workers int) (*pb.SubmitResponse, error) {
	r := proto.CloneOf(t.request)
	r.Benchmark, r.ValidateOnly = &pb.Benchmark{Steps: int32(t.steps), Workers: int32(workers)}, workers == 0
	return t.conn.Queue(ctx, t.spec, r)
}

// run runs the benchmark's job on the given number of workers, and measures it. It always deletes the job afterwards,
// even after an error.
func (t *trials) run(ctx context.Context, workers int) (Trial, error) {
	defer func() {
		if err := t.deleteAll(ctx); err != nil {
			fmt.Fprintf(t.log, "lockstep: warning: a job named %s may remain: %v; `lockstep cancel` and `lockstep delete` remove it\n", t.name, err)
		}
	}()

	queued, err := t.submit(ctx, workers)
	if err != nil {
		time.Sleep(commitDelay)
		return Trial{}, err
	}
	j, err := t.await(ctx, queued.JobId)
	if err != nil {
		return Trial{}, err
	}

	nodes, err := t.conn.Nodes(ctx)
	if err != nil {
		return Trial{}, err
	}

	trial := Trial{Workers: workers, WeightsSHA256: j.WeightsSha256}
	var ring []placement.Worker
	var timelines []workerTimeline
	for _, m := range j.Members {
		trace, err := t.conn.Trace(ctx, j.Id, m.WorkerId)
		if ctx.Err() != nil {
			return Trial{}, context.Cause(ctx)
		}
		if err != nil {
			fmt.Fprintln(t.log, "lockstep: warning: no timeline:", err)
		}
		trial.WorkerIDs = append(trial.WorkerIDs, m.WorkerId)
		timelines = append(timelines, workerTimeline{m, trace.GetSpans()})
		if i := slices.IndexFunc(nodes.Workers, func(w *pb.Worker) bool { return w.Id == m.WorkerId }); i >= 0 {
			w := nodes.Workers[i]
			ring = append(ring, placement.Worker{ID: w.Id, Worker: cost.Worker{Threads: int(w.Threads)}, Cores: placement.CoresOf(w.Machine, w.Cpus, trace.GetCpuWait())})
		}
	}
	trial.Timing, err = timingOf(j, int64(queued.Benchmark.RoundSteps), timelines)
	trial.checkCores(ring)
	return trial, err
}

// await watches a job until it ends, and returns an error unless it succeeded. It gives up if the job waits for workers
// for longer than the benchmark's wait time.
func (t *trials) await(ctx context.Context, id string) (*pb.Job, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	deadline := time.AfterFunc(t.wait, func() { cancel(errNoWorkers) })
	defer deadline.Stop()

	// Run the timer only while the job is waiting for workers, and restart it whenever the job begins to wait again.
	waits := true
	j, err := runner.Follow(ctx, t.conn.Client, id, func(j *pb.Job, _ []*pb.StepPoint) {
		waited := waits
		waits = (j.GetState() == pb.JobState_JOB_STATE_QUEUED || j.GetState() == pb.JobState_JOB_STATE_WAITING) && len(j.Invited) == 0
		if !waits {
			deadline.Stop()
		} else if !waited {
			deadline.Reset(t.wait)
		}
	})
	if err != nil && errors.Is(context.Cause(ctx), errNoWorkers) {
		return nil, fmt.Errorf("%w within %s (%s); measure when the cluster is idle, or raise --wait", errNoWorkers, t.wait, display.OneLine(j.GetReason()))
	}
	return j, cmp.Or(err, runner.Outcome(j))
}

// deleteAll cancels and deletes the jobs of the benchmark, even if ctx has ended. It finds them by
// their name, because an interrupted submission returns no id.
func (t *trials) deleteAll(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()

	jobs, _, err := t.conn.JobSummaries(ctx, false)
	for _, j := range jobs {
		if j.Name == t.name {
			// Ignore the error: most jobs have already ended, and Delete fails for any that is still running.
			_, _ = t.conn.Cancel(ctx, j.Id)
			err = errors.Join(err, t.conn.Delete(ctx, j.Id))
		}
	}
	return err
}
