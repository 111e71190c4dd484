// Package jobbench benchmarks a job on a running cluster, for `lockstep bench job`.
//
// A trial runs the first steps of the user's job on an exact number of workers. It is submitted as an ordinary job with
// a pb.Benchmark. Trials run one after the other. The step time and the bottleneck of a trial are computed from its
// workers' timelines, which record how long each phase of a step took. The trial's job is then deleted.
package jobbench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Benchmark measures a job's step time on 1, 2, 4, … workers, and on the largest number of workers that the job may
// use.
type Benchmark struct {
	On runner.Target
	// Steps is the number of training steps to run for each number of workers. Only the second half of them is timed.
	Steps int
	// Wait is how long each of the benchmark's jobs may wait for its workers.
	Wait time.Duration
}

// Report is the result of a benchmark, as printed by `lockstep bench job --json`.
type Report struct {
	Trials []Trial `json:"trials"`
	// HashesAgree is true if every number of workers produced the same model. That is required if the Exact field is
	// true, which means that the job uses deterministic arithmetic.
	HashesAgree bool `json:"hashes_agree"`
	Exact       bool `json:"exact"`
	// Busy is true if other jobs were running on the cluster when one of the benchmark's jobs began.
	Busy bool `json:"busy"`
}

// Trial is the benchmark result for one number of workers. Speedups are relative to the first trial, which has the
// fewest workers.
type Trial struct {
	Workers   int      `json:"workers"`
	WorkerIDs []string `json:"worker_ids"`
	Timing
	// Speedup is the measured speedup over the first trial. It is 0 if the bottleneck of either trial is Unknown,
	// because that trial's time then includes the slow first steps.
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

// Err returns an error if the trials produced different models although the job uses deterministic arithmetic.
func (r *Report) Err() error {
	if r.HashesAgree || !r.Exact {
		return nil
	}
	return fmt.Errorf("the trials gave different model hashes, but they should be identical. Either the data have changed, or a worker "+
		"computes wrong results. To find such a worker, submit the job with %s", remedy.Set("workers.verify", 1))
}

// Run benchmarks the job in the given file. If it returns an error, the report still contains the trials that finished.
func (b *Benchmark) Run(ctx context.Context, f *jobfile.File) (r Report, err error) {
	spec, request, err := b.On.ReadToTrain(ctx, f)
	if err != nil {
		return r, err
	}
	r.Exact = spec.Exact

	if f.Workers == nil { // Measure and describe the workers, unless loading a job with "machines: all" has already done so.
		workers, err := b.On.Session.Probe(ctx, spec)
		if err != nil {
			return r, err
		}
		fmt.Fprintln(b.On.Log, "lockstep: the job may use", workers)
		if len(workers.Slow) > 0 {
			fmt.Fprintln(b.On.Log, "lockstep:", display.OneLine(workers.SlowNote()))
		}
	}

	// Give all trials a unique job name, by which they can be found and deleted afterwards.
	name := "bench-" + unicode15.ToLower(rand.Text()[:10])
	request.Overrides, request.OmitClusterNotes = append(request.Overrides, "name="+name), true
	err = b.On.With(ctx, func(ctx context.Context, c *runner.Conn) error {
		return b.measure(ctx, &trials{conn: c, log: b.On.Log, spec: spec, request: request, name: name, steps: b.Steps, wait: b.Wait}, &r)
	})
	return r, err
}

func (b *Benchmark) measure(ctx context.Context, t *trials, r *Report) error {
	// Validate the job without running it. The response predicts the step time for each number of workers.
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
		return errors.New("the workers that the job may use have too little memory for it, or run too old a release of lockstep; see `lockstep workers`")
	}
	if counts[0] > 1 {
		fmt.Fprintf(b.On.Log, "lockstep: the job needs at least %d workers to fit in memory\n", counts[0])
	}

	for _, n := range counts {
		nodes, err := t.conn.Nodes(ctx)
		if err != nil {
			return err
		}
		busy := slices.DeleteFunc(nodes.Workers, func(w *pb.Worker) bool { return w.JobId == "" })
		if len(busy) > 0 && !r.Busy {
			r.Busy = true
			fmt.Fprintf(b.On.Log, "lockstep: warning: the cluster is busy: other jobs are using %s, so the trials compete with them for workers and network bandwidth\n", display.Plural(len(busy), "worker"))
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

// workerCounts returns the worker counts to benchmark: the smallest feasible count, the largest, and the powers of two
// in between. estimates[i] is the predicted step time on i+1 workers, or 0 if the job cannot run on that many.
func workerCounts(estimates []float64) (counts []int) {
	for i, seconds := range estimates {
		if n := i + 1; seconds > 0 && (counts == nil || n&(n-1) == 0 || n == len(estimates)) {
			counts = append(counts, n)
		}
	}
	return counts
}
