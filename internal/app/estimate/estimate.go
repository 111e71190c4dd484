// Package estimate predicts how long a job takes on this machine, and on clusters of machines like it.
//
// It starts from the job's counted operations (package cost). If a step of one lane is short and the
// network fits into little memory, it times a few real steps on one thread, and corrects the counts.
// Larger networks spend their time in matrix products, for which counting is accurate. Their weights
// are not read. bench/results/duration.md compares predictions with real jobs.
//
// # Cost
//
// Up to about three seconds of one core, and maxTimedBytes of memory.
package estimate

import (
	"context"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/cost"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// Report holds the predictions for a job.
type Report struct {
	// Timed means that real steps were timed. Otherwise operations were only counted.
	Timed bool `json:"timed"`
	// AtMost means that early stopping may end the job sooner.
	AtMost bool `json:"at_most"`
	// Estimates begins with this machine.
	Estimates []Estimate `json:"estimates"`
	// Int8 or Mixed says why the job should set that precision, if it should.
	Int8  string `json:"int8,omitempty"`
	Mixed string `json:"mixed,omitempty"`
}

// Estimate is the prediction for a number of machines.
type Estimate struct {
	Machines int `json:"machines"`
	// LinkGbit is the rate of the links between them, in Gbit/s; 0 for one machine.
	LinkGbit float64 `json:"link_gbit"`
	// Workers is the number that train: on a cluster, one on each machine that makes the job faster.
	// It is 0 if the job does not fit into the memory of the machines.
	Workers int `json:"workers"`
	// Seconds is the time from the start to the delivered model, without reading the data.
	Seconds     float64 `json:"seconds"`
	StepSeconds float64 `json:"step_seconds"`
	// Limit is the setting that keeps the job from using the machines well, if there is one. Advice
	// says what to do about it.
	Limit  string `json:"limit,omitempty"`
	Advice string `json:"advice,omitempty"`
}

// Links returns the networks that predictions are made for.
func Links() []cost.Link {
	return []cost.Link{{BitsPerSecond: 1e9, Latency: 200 * time.Microsecond}, {BitsPerSecond: 10e9, Latency: 50 * time.Microsecond}}
}

// Duration predicts the duration of a job, which may be an outline. On this machine it has a number
// of workers, which share the cores.
func Duration(ctx context.Context, j *prepare.Job, workers int) (*Report, error) {
	m, err := ThisMachine()
	if err != nil {
		return nil, err
	}
	c, timed := m.Cost(ctx, j)
	r := &Report{Timed: timed, AtMost: j.Spec.Net.EarlyStop != nil}
	r.Estimates = []Estimate{m.local(c, workers)}
	for _, machines := range []int{8, 32} {
		for _, link := range Links() {
			r.Estimates = append(r.Estimates, m.cluster(j.Spec, c, machines, link))
		}
	}
	for i := range r.Estimates {
		if e := &r.Estimates[i]; e.Workers > 0 {
			e.Seconds += ExtraSeconds(j, c, *e)
		}
	}
	if name, advice := m.suggest(j, workers, r.Estimates[0].Seconds); name == "int8" {
		r.Int8 = advice
	} else {
		r.Mixed = advice
	}
	return r, ctx.Err()
}

// Cost returns the cost of a job on this machine, and whether timed steps have corrected its counts.
func (m Machine) Cost(ctx context.Context, j *prepare.Job) (c cost.Job, timed bool) {
	f, err := timeSteps(ctx, j, m)
	if err != nil { // the counts stand; training reports what is wrong
		return j.Cost(), false
	}
	return f.correct(j.Cost()), true
}

// ExtraSeconds returns what a job takes besides its steps and evaluations.
func ExtraSeconds(j *prepare.Job, c cost.Job, e Estimate) float64 {
	const (
		// An epoch ends with a report to the coordinator, and often with a checkpoint.
		startSeconds, epochSeconds = 0.3, 0.008
		// Bytes per second of reading and hashing the weights and delivering the model, and of the last checkpoint.
		modelRate, stateRate = 50e6, 250e6
		// The probes of the first steps and the checks for underflow, in steps.
		probeSteps = 0.5
	)
	steps := probeSteps + float64(float64(c.Steps)*j.Spec.Workers.Verify)
	if e.Workers > 1 && j.Spec.Workers.Verify > 0 {
		steps += 2 // the first and the last step are verified
	}
	_, epochs := j.Length()
	weights := max(j.Plan.Memory(0, 0)-c.StateBytes, 0) // the gradient stands for the trained ones; frozen ones may have 16 bits
	weights += float64(j.Plan.Int8Weights())            // and have them in the files
	seconds := startSeconds + float64(float64(epochs)*epochSeconds) + float64(steps*e.StepSeconds) + weights/modelRate + c.StateBytes/stateRate
	if e.LinkGbit > 0 { // once for any number of workers, which pass the weights on
		seconds += 8 * (weights + c.StateBytes) / (1e9 * e.LinkGbit)
	}
	return seconds
}

// local returns the estimate for workers that share the machine.
func (m Machine) local(c cost.Job, workers int) Estimate {
	if !m.holds(c, 1) {
		return Estimate{Machines: 1}
	}
	return estimate(c, 1, slices.Repeat([]cost.Worker{m.Worker(workers)}, workers), cost.Link{})
}

// cluster returns the estimate of steps and evaluations on a number of machines like m. It uses those
// that make the job faster.
func (m Machine) cluster(spec *job.Spec, c cost.Job, machines int, link cost.Link) Estimate {
	all := slices.Repeat([]cost.Worker{m.Worker(1)}, min(machines, spec.Workers.Max))
	best := Estimate{Machines: machines, LinkGbit: link.BitsPerSecond / 1e9}
	for n := min(max(spec.Workers.Min, spec.Workers.Prefer), len(all)); n <= len(all); n++ {
		if e := estimate(c, machines, all[:n], link); m.holds(c, n) && (best.Workers == 0 || e.StepSeconds < best.StepSeconds) {
			best = e
		}
	}
	if best.Workers > 0 {
		best.Limit, best.Advice = limit(spec, c, machines, all, link)
	}
	return best
}

// holds reports whether the job fits into the memory of a number of machines.
func (m Machine) holds(c cost.Job, machines int) bool {
	return m.Memory == 0 || c.Memory.Need((c.Lanes+machines-1)/machines, m.Threads) <= float64(m.Memory)
}

func estimate(c cost.Job, machines int, workers []cost.Worker, link cost.Link) Estimate {
	return Estimate{Machines: machines, LinkGbit: link.BitsPerSecond / 1e9, Workers: len(workers),
		Seconds: c.Seconds(workers, link) + c.Start(len(workers), link), StepSeconds: c.Step(workers, link).Seconds()}
}
