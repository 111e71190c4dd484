// Package jobbench measures a job on a running cluster, for `lockstep bench job`.
//
// A trial is an ordinary job with a pb.Benchmark: the first steps of the user's job, on an exact number of workers.
// Trials run one after the other. The timelines of a trial's workers give its time and its limit; then it is deleted.
package jobbench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/jobfile"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Benchmark measures a job on 1, 2, 4 … workers, and on all that it may use.
type Benchmark struct {
	On runner.Target
	// Steps is the length of a trial. The later half is timed.
	Steps int
	// Wait is how long a trial may wait for its workers.
	Wait time.Duration
}

// Report is the output of bench job --json.
type Report struct {
	Trials []Trial `json:"trials"`
	// HashesAgree says that all trials gave one model, as they must if the job's arithmetic is Exact.
	HashesAgree bool `json:"hashes_agree"`
	Exact       bool `json:"exact"`
	// Busy says that other jobs had workers when a trial began.
	Busy bool `json:"busy"`
}

// Trial is the result on one number of workers. Speedups are over the first trial.
type Trial struct {
	Workers   int      `json:"workers"`
	WorkerIDs []string `json:"worker_ids"`
	Timing
	// Speedup is 0 if the limit of either trial is Unknown: its time then includes the slow first steps.
	Speedup              float64 `json:"speedup,omitempty"`
	EstimatedStepSeconds float64 `json:"estimated_step_seconds"`
	EstimatedSpeedup     float64 `json:"estimated_speedup"`
	WeightsSHA256        string  `json:"weights_sha256"`
}

func (r *Report) add(t Trial) {
	first := t
	if len(r.Trials) > 0 {
		first = r.Trials[0]
	}
	t.EstimatedSpeedup = first.EstimatedStepSeconds / t.EstimatedStepSeconds
	if first.Limit != Unknown && t.Limit != Unknown {
		t.Speedup = first.StepSeconds / t.StepSeconds
	}

	r.Trials = append(r.Trials, t)
	r.HashesAgree = !slices.ContainsFunc(r.Trials, func(t Trial) bool { return t.WeightsSHA256 != first.WeightsSHA256 })
}

// Err returns an error if hashes differ that must agree.
func (r *Report) Err() error {
	if r.HashesAgree || !r.Exact {
		return nil
	}
	return fmt.Errorf("the hashes differ, so a worker computes wrongly or the data have changed; to find such a worker, submit the job with %s", remedy.Set("workers.verify", 1))
}

// Run measures the job of f. After an error the report has the trials that have finished.
func (b *Benchmark) Run(ctx context.Context, f *jobfile.File) (r Report, err error) {
	spec, request, err := b.On.ReadToTrain(ctx, f)
	if err != nil {
		return r, err
	}
	r.Exact = spec.Exact

	if f.Workers == nil { // otherwise "machines: all" has probed and described them
		workers, err := b.On.Session.Probe(ctx, spec)
		if err != nil {
			return r, err
		}
		fmt.Fprintln(b.On.Log, "lockstep: the job may use", workers)
		if len(workers.Slow) > 0 {
			fmt.Fprintln(b.On.Log, "lockstep:", display.OneLine(workers.SlowNote()))
		}
	}

	name := "bench-" + unicode15.ToLower(rand.Text()[:10])
	request.Overrides, request.OmitClusterNotes = append(request.Overrides, "name="+name), true
	err = b.On.With(ctx, func(ctx context.Context, c *runner.Conn) error {
		return b.measure(ctx, &trials{conn: c, log: b.On.Log, spec: spec, request: request, name: name, steps: b.Steps, wait: b.Wait}, &r)
	})
	return r, err
}

func (b *Benchmark) measure(ctx context.Context, t *trials, r *Report) error {
	checked, err := t.submit(ctx, 0)
	if err != nil {
		return err
	}
	for _, note := range checked.Notes {
		display.Warn(b.On.Log, display.OneLine(display.SpellOut(ctx, note)))
	}
	estimates := checked.Benchmark.StepSeconds
	counts := workerCounts(estimates)
	if len(counts) == 0 {
		return errors.New("the workers that the job may use lack the memory or the release for it; see `lockstep workers`")
	}
	if counts[0] > 1 {
		fmt.Fprintf(b.On.Log, "lockstep: fewer than %d workers lack the memory for the job\n", counts[0])
	}

	for _, n := range counts {
		nodes, err := t.conn.Nodes(ctx)
		if err != nil {
			return err
		}
		busy := slices.DeleteFunc(nodes.Workers, func(w *pb.Worker) bool { return w.JobId == "" })
		if len(busy) > 0 && !r.Busy {
			r.Busy = true
			fmt.Fprintf(b.On.Log, "lockstep: warning: the cluster is busy: other jobs have %s; trials compete with them for workers and links\n", display.Plural(len(busy), "worker"))
		}

		fmt.Fprintln(b.On.Log, "lockstep: measuring on", display.Plural(n, "worker"))
		trial, err := t.run(ctx, n)
		if err != nil {
			return err
		}
		trial.EstimatedStepSeconds = estimates[n-1]
		r.add(trial)
	}
	return nil
}

// workerCounts returns the least and the largest number of workers that have an estimate, and the powers of two in between.
func workerCounts(estimates []float64) (counts []int) {
	for i, seconds := range estimates {
		if n := i + 1; seconds > 0 && (counts == nil || n&(n-1) == 0 || n == len(estimates)) {
			counts = append(counts, n)
		}
	}
	return counts
}
