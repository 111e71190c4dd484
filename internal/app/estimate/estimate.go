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

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// Report holds the predictions for a job.
type Report struct {
	// Timed means that real steps were timed. Otherwise operations were only counted.
	Timed bool `json:"timed"`
	// AtMost means that early stopping may end the job sooner.
	AtMost bool `json:"at_most"`
	// Estimates begins with this machine, and includes the machines and links of the field scale.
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
	// Latency is their one-way delay, such as 25ms, in the estimate that the field scale adds.
	Latency string `json:"latency,omitempty"`
	// Workers is the number that train: on a cluster, one on each machine that the scheduler gives the job in the end.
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
	sizes := []int{8, 32}
	for _, machines := range sizes {
		for _, link := range Links() {
			r.Estimates = append(r.Estimates, m.cluster(j.Spec, c, machines, link))
		}
	}
	if s := j.Spec.Scale; s != nil && s.Machines > 1 {
		link := cost.Link{BitsPerSecond: float64(s.BitsPerSecond), Latency: s.Latency}
		if !slices.Contains(sizes, s.Machines) || !slices.Contains(Links(), link) {
			planned := m.cluster(j.Spec, c, s.Machines, link)
			planned.Latency = s.Latency.String()
			r.Estimates = append(r.Estimates, planned)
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
	if !m.holds(c) {
		return Estimate{Machines: 1}
	}
	all := slices.Repeat([]cost.Worker{m.Worker(workers)}, workers)
	return Estimate{Machines: 1, Workers: workers, Seconds: c.Seconds(all, cost.Link{}), StepSeconds: c.Step(all, cost.Link{}).Seconds()}
}

// cluster returns the estimate of steps and evaluations on those of a number of machines like m that the scheduler gives the job.
func (m Machine) cluster(spec *job.Spec, c cost.Job, machines int, link cost.Link) Estimate {
	all := slices.Repeat([]cost.Worker{m.Worker(1)}, min(machines, spec.Workers.Max))
	j := placement.Job{Cost: c, Prefer: spec.Workers.Prefer, Link: link,
		Limits: placement.Limits{Lanes: c.Lanes, Min: min(spec.Workers.Min, len(all)), Max: min(len(all), c.Lanes), Verifies: spec.Workers.Verify > 0}}
	e := Estimate{Machines: machines, LinkGbit: link.BitsPerSecond / 1e9}
	if e.Workers, e.Seconds = j.Predict(all[0], placement.Capacity(c.Memory, c.Lanes, m.Memory, m.Threads), machines); e.Workers > 0 {
		e.StepSeconds = c.Step(all[:e.Workers], link).Seconds()
		e.Limit, e.Advice = limit(spec, c, machines, all, link)
	}
	return e
}

// holds reports whether the job fits into the memory of the machine.
func (m Machine) holds(c cost.Job) bool {
	return m.Memory == 0 || c.Memory.Need(c.Lanes, m.Threads) <= float64(m.Memory)
}
