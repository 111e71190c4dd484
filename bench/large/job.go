//go:build linux

package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// shortJob is the length of the jobs that time only steps.
const shortJob = 20 * time.Second

// A step ratio rests on at least minSteadySteps. A job of minSteps has them besides its warm-up and
// its last step, which several workers verify.
const (
	minSteadySteps = 10
	minSteps       = minSteadySteps + 3
)

// setFloat32 keeps lockstep from choosing another precision.
const setFloat32 = "precision=float32"

// work is what both programs must have done.
type work struct {
	Steps       int `json:"steps"`
	Epochs      int `json:"epochs"` // each ends with an evaluation
	Records     int `json:"records"`
	TestRecords int `json:"test_records"`
	Trained     int `json:"trained"` // parameters
}

// task is a network with a length of training, and data of the size that this needs.
type task struct {
	network
	work
	root           string // of the data
	mixedByDefault bool   // lockstep chooses precision: mixed for the job; set by validate
	start          start  // only in comparisons with PyTorch
}

// plan returns a job that takes about this long on two cores, but has at least two steps. It has
// three epochs: fewer if they would be shorter than six steps, and more if longer than 2,000.
func (n network) plan(length time.Duration) work {
	const startAndEnd, evaluation = 6 * time.Second, 1.07
	steps := max(2, int(float64(length-startAndEnd)/evaluation/float64(n.step)))
	epochs := max(1, min(3, steps/6), (steps+1999)/2000)
	records := steps / epochs * n.batch
	return work{Steps: steps / epochs * epochs, Epochs: epochs, Records: records, TestRecords: max(2, records/5)}
}

// steadyPlan is like plan, but has at least minSteps. That shortest job spends little time on evaluation.
func (n network) steadyPlan(length time.Duration) work {
	if w := n.plan(length); !w.short() {
		return w
	}
	return work{Steps: minSteps, Epochs: 1, Records: minSteps * n.batch, TestRecords: max(2, n.batch/4)}
}

// short reports whether the job has too few steps for a step ratio.
func (w work) short() bool { return w.Steps < minSteps }

// newTask writes the data of a planned job.
func newTask(ctx context.Context, n network, planned work) (t task, err error) {
	t = task{network: n, work: planned}
	t.root, err = n.data.prepare(ctx, t.Records, t.TestRecords)
	return t, err
}

// warmUp returns the number of steps that the step rate leaves out: they map memory and settle exponents.
func (w work) warmUp() int { return min(w.Steps-1, max(2, w.Steps/5)) }

// overrides returns the changes to the job file.
func (t task) overrides() []string {
	return slices.Concat(t.sets, []string{fmt.Sprint("steps=", t.Steps), "data.test=test/" + t.data.file})
}

// jobArgs returns the arguments of validate, train and submit.
func (t task) jobArgs(sets ...string) []string {
	args := []string{t.path(), "--data-root", t.root}
	for _, set := range append(t.overrides(), sets...) {
		args = append(args, "--set", set)
	}
	return args
}

// peerArgs returns the arguments of Python.
func (t task) peerArgs(threads int, flags ...string) []string {
	return append([]string{"bench/large/peer.py", t.name, t.root, t.start.dir,
		fmt.Sprint("--threads=", threads), fmt.Sprint("--steps=", t.Steps), fmt.Sprint("--batch=", t.batch)}, flags...)
}
