//go:build linux

package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// shortJob is the target duration of the jobs that are used only to time their steps.
const shortJob = 20 * time.Second

// A throughput comparison needs at least minSteadySteps timed steps. minSteps adds the steps that cannot be timed: two
// for the warm-up, and the last step, which a job with several workers recomputes for verification.
const (
	minSteadySteps = 10
	minSteps       = minSteadySteps + 3
)

// These overrides keep lockstep from choosing a precision.
const (
	setFloat32 = "precision=float32"
	setMixed   = "precision=mixed"
)

// work describes the amount of training in a job. lockstep and PyTorch must both report exactly this amount.
type work struct {
	Steps       int `json:"steps"`
	Epochs      int `json:"epochs"` // Each epoch ends with an evaluation.
	Records     int `json:"records"`
	TestRecords int `json:"test_records"`
	Trained     int `json:"trained"` // number of trained parameters
}

// task is a benchmark job: a network, an amount of training, and a dataset of the matching size.
type task struct {
	network
	work
	root           string // root is the dataset's directory.
	mixedByDefault bool   // mixedByDefault is true if lockstep chooses mixed precision for the job. validate sets it.
	// start holds lockstep's initial weights and record order, which PyTorch copies. It is set only for comparisons
	// with PyTorch.
	start start
}

// plan sizes a job so that it takes about the given time on two cores, with at least two steps. The job normally has
// three epochs. It has fewer if an epoch would be shorter than six steps, and more if an epoch would be longer than
// 2,000 steps.
func (n network) plan(length time.Duration) work {
	const startAndEnd, evaluation = 6 * time.Second, 1.07
	steps := max(2, int(float64(length-startAndEnd)/evaluation/float64(n.step)))
	epochs := max(1, min(3, steps/6), (steps+1999)/2000)
	records := steps / epochs * n.batch
	return work{Steps: steps / epochs * epochs, Epochs: epochs, Records: records, TestRecords: max(2, records/5)}
}

// steadyPlan sizes a job as the method plan does, but gives it enough steps for a reliable throughput (minSteps). If it
// has to lengthen the job for that, it keeps the evaluation small.
func (n network) steadyPlan(length time.Duration) work {
	if w := n.plan(length); !w.short() {
		return w
	}
	return n.oneEpoch(minSteps)
}

// oneEpoch sizes a job that only serves to time the given number of steps. Its evaluation is small.
func (n network) oneEpoch(steps int) work {
	return work{Steps: steps, Epochs: 1, Records: steps * n.batch, TestRecords: max(2, n.batch/4)}
}

// short reports whether the job has too few steps for a reliable throughput comparison.
func (w work) short() bool { return w.Steps < minSteps }

// newTask generates the dataset for the planned amount of training, and returns the task.
func newTask(ctx context.Context, n network, planned work) (t task, err error) {
	t = task{network: n, work: planned}
	t.root, err = n.data.prepare(ctx, t.Records, t.TestRecords)
	return t, err
}

// warmUp returns the number of initial steps that are excluded from the throughput. They are slower, because they map
// memory and settle the gradients' quantization scales.
func (w work) warmUp() int { return min(w.Steps-1, max(2, w.Steps/5)) }

// overrides returns the --set values that adapt the job file to this task.
func (t task) overrides() []string {
	return slices.Concat(t.sets, []string{fmt.Sprint("steps=", t.Steps), "data.test=test/" + t.data.file})
}

// jobArgs returns the arguments that select this job for lockstep validate, train or submit.
func (t task) jobArgs(sets ...string) []string {
	args := []string{t.path(), "--data-root", t.root}
	for _, set := range append(t.overrides(), sets...) {
		args = append(args, "--set", set)
	}
	return args
}

// peerArgs returns the arguments with which peer.py runs this job.
func (t task) peerArgs(threads int, flags ...string) []string {
	return append([]string{t.name, t.root, t.start.dir,
		fmt.Sprint("--threads=", threads), fmt.Sprint("--steps=", t.Steps), fmt.Sprint("--batch=", t.batch)}, flags...)
}
