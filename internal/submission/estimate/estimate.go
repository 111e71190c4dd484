// Package estimate predicts how long a job takes on this machine, and on clusters of machines like it.
//
// The prediction starts from the job's operation counts (package cost). For a small job it then times a few real
// training steps on one thread, and corrects the counts with the measurements. A job is small if the network needs
// little memory and one lane (one fixed slice of a batch) is quick to compute. Larger networks spend their time in
// matrix products, for which the counts are accurate, so their weights are never loaded. bench/results/one-machine.md
// compares predictions with real jobs.
//
// # Cost
//
// An estimate takes up to about three seconds on one core, and up to maxTimedBytes of memory. A job that is planned
// for a cluster takes twice as long, because it is also estimated without its plan.
package estimate

import (
	"context"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Report holds the predictions for a job.
type Report struct {
	// Timed is true if the predictions are based on timing real steps, and false if they are based only on operation
	// counts.
	Timed bool `json:"timed"`
	// AtMost is true if the durations are upper bounds, because early stopping may end the job sooner.
	AtMost bool `json:"at_most"`
	// Estimates holds one prediction per cluster size and network speed. The first is for this machine alone. The list
	// includes the cluster that the job's scale section describes, if it has one.
	Estimates []Estimate `json:"estimates"`
	// Unplanned is the prediction for this machine if the job had no scale section. It is set only if that section has
	// been turned into a plan, in which case all of Estimates are for the planned job.
	Unplanned *Estimate `json:"unplanned,omitempty"`
	// Plan holds the two estimates whose ratio is the speedup that the job's plan announces: the job without its plan on
	// one machine, and the planned job on its cluster. They are for the machines of the scale section, and not for this
	// one. Plan is empty if the job has no plan.
	Plan []Estimate `json:"plan,omitempty"`
	// Int8 and Mixed hold the advice to switch the job to int8 or mixed precision, with the reason. At most one of them
	// is set.
	Int8  string `json:"int8,omitempty"`
	Mixed string `json:"mixed,omitempty"`
}

// Estimate is the predicted duration of a job on a given number of machines.
type Estimate struct {
	Machines int `json:"machines"`
	// Cores is the number of cores of each machine. It is 0 for machines like this one.
	Cores int `json:"cores,omitempty"`
	// LinkGbit is the network bandwidth between the machines, in Gbit/s. It is 0 for a single machine.
	LinkGbit float64 `json:"link_gbit"`
	// Latency is the one-way network delay, such as "25ms". It is set only in estimates for the cluster that the job's
	// scale section describes.
	Latency string `json:"latency,omitempty"`
	// Workers is the number of workers that train the job. On a cluster, that is one worker on each machine that the
	// scheduler eventually assigns to the job. It is 0 if the job does not fit into the machines' memory.
	Workers int `json:"workers"`
	// Seconds is the time from the start of the job until its model is delivered. It excludes the initial reading of
	// the data.
	Seconds     float64 `json:"seconds"`
	StepSeconds float64 `json:"step_seconds,omitempty"`
	// Limit is the name of the job setting that prevents efficient use of the machines, or "" if there is none. Advice
	// explains how to change that setting.
	Limit  string `json:"limit,omitempty"`
	Advice string `json:"advice,omitempty"`
}

// Links returns the two reference networks for which cluster predictions are made: 1 Gbit/s and 10 Gbit/s.
func Links() []cost.Link {
	return []cost.Link{{BitsPerSecond: 1e9, Latency: 200 * time.Microsecond}, {BitsPerSecond: 10e9, Latency: 50 * time.Microsecond}}
}

// Duration predicts how long a job takes on this machine and on several reference clusters. The callback returns the
// number of workers that would share this machine's cores to train a job. The job's weights need not be loaded, so it
// may come from prepare.Outline.
func Duration(ctx context.Context, j *prepare.Job, localWorkers func(*prepare.Job) int) (*Report, error) {
	m, err := ThisMachine()
	if err != nil {
		return nil, err
	}
	workers := localWorkers(j)
	c, timed := m.Cost(ctx, j)
	r := &Report{Timed: timed, AtMost: j.Spec.Net.EarlyStop != nil, Plan: planEstimates(j)}
	r.Estimates = []Estimate{m.local(c, workers)}
	sizes := []int{8, 32}
	for _, machines := range sizes {
		for _, link := range Links() {
			r.Estimates = append(r.Estimates, m.cluster(j.Spec, c, machines, link))
		}
	}
	// Add the cluster that the job's scale section describes, unless it is one of the reference clusters.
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

	unplanned, err := j.Unplanned()
	if err != nil {
		return nil, err
	}
	if unplanned != nil {
		// Estimate both jobs by the same method if possible, so that the ratio of their times is meaningful.
		c := unplanned.Cost()
		if timed {
			c, _ = m.Cost(ctx, unplanned)
		}
		e := m.local(c, localWorkers(unplanned))
		if e.Workers > 0 {
			e.Seconds += ExtraSeconds(unplanned, c, e)
		}
		r.Unplanned = &e
	}
	return r, ctx.Err()
}

// planEstimates returns the value of Report.Plan. It takes the times from the planner instead of computing them again.
func planEstimates(j *prepare.Job) []Estimate {
	times, ok := j.Comparison()
	if !ok {
		return nil
	}

	s := j.Spec.Scale
	planned := Estimate{Machines: s.Machines, Cores: s.Cores, Workers: len(times.Workers), Seconds: times.Planned}
	if s.Machines > 1 {
		link := cost.Link{BitsPerSecond: float64(s.BitsPerSecond), Latency: s.Latency}
		planned.LinkGbit = link.BitsPerSecond / 1e9
		if s.Latency != job.DefaultLatency {
			planned.Latency = s.Latency.String()
		}
		if planned.Workers == s.Machines { // Otherwise a warning explains why the plan uses fewer machines.
			planned.Limit, planned.Advice = limit(j.Spec, j.Cost(), s.Machines, times.Workers, link)
		}
	}
	return []Estimate{{Machines: 1, Cores: s.Cores, Workers: 1, Seconds: times.OneMachine}, planned}
}

// Cost predicts how many arithmetic operations the job needs on this machine. It tries to correct that prediction by
// timing real training steps, and reports whether it was able to.
func (m Machine) Cost(ctx context.Context, j *prepare.Job) (c cost.Job, timed bool) {
	f, err := timeSteps(ctx, j, m)
	if err != nil { // Fall back to the uncorrected counts. If something is wrong with the job, training will report it.
		return j.Cost(), false
	}
	return f.correct(j.Cost()), true
}

// ExtraSeconds estimates a job's overhead, in seconds: startup, checkpoints, verification, and loading and transferring
// the weights. It excludes the regular training steps and evaluations.
func ExtraSeconds(j *prepare.Job, c cost.Job, e Estimate) float64 {
	const (
		// An epoch ends with a report to the coordinator, and often with a checkpoint.
		epochSeconds = 0.008
		// probeSteps is the extra work for finding the gradient scales in the first steps and for checking for
		// underflow, as a fraction of one training step.
		probeSteps = 0.5
	)
	steps := probeSteps + float64(float64(c.Steps)*j.Spec.Workers.Verify)
	if e.Workers > 1 && j.Spec.Workers.Verify > 0 {
		steps += 2 // The first and the last step are always verified.
	}
	_, epochs := j.Length()
	seconds, bytes := j.Setup()
	seconds += float64(float64(epochs)*epochSeconds) + float64(steps*e.StepSeconds)
	// Count one transfer of the weights regardless of the number of workers, because the workers forward them to each
	// other.
	if e.LinkGbit > 0 {
		seconds += 8 * bytes / (1e9 * e.LinkGbit)
	}
	return seconds
}

// local returns the estimate for running the job on this machine alone, with the given number of workers sharing its
// cores.
func (m Machine) local(c cost.Job, workers int) Estimate {
	if !m.fitsInMemory(c) {
		return Estimate{Machines: 1}
	}
	all := slices.Repeat([]cost.Worker{m.Worker(workers)}, workers)
	return Estimate{Machines: 1, Workers: workers, Seconds: c.Seconds(all, cost.Link{}), StepSeconds: c.Step(all, cost.Link{}).Seconds()}
}

// cluster estimates the time of the job's steps and evaluations on a cluster of machines like this one. The scheduler
// may assign the job only some of those machines, and the estimate takes that into account.
func (m Machine) cluster(spec *job.Spec, c cost.Job, machines int, link cost.Link) Estimate {
	all := slices.Repeat([]cost.Worker{m.Worker(1)}, min(machines, spec.Workers.Max))
	j := placement.Job{Cost: c, Prefer: spec.Workers.Prefer, Link: link,
		Limits: placement.Limits{Lanes: c.Lanes, Min: min(spec.Workers.Min, len(all)), Max: min(len(all), c.Lanes), Verifies: spec.Workers.Verify > 0}}
	e := Estimate{Machines: machines, LinkGbit: link.BitsPerSecond / 1e9}
	e.Workers, e.Seconds = j.Predict(all[0], placement.Capacity(c.Memory, c.Lanes, m.Memory, m.Threads), machines)
	if e.Workers > 0 {
		e.StepSeconds = c.Step(all[:e.Workers], link).Seconds()
		e.Limit, e.Advice = limit(spec, c, machines, all, link)
	}
	if e.Workers == 1 && prefixDominates(c, len(all)) {
		e.Limit, e.Advice = "shared_prefix", prefixAdvice
	}
	return e
}

// fitsInMemory reports whether the job fits into the memory of the machine.
func (m Machine) fitsInMemory(c cost.Job) bool {
	return m.Memory == 0 || c.Memory.Need(c.Lanes, m.Threads) <= float64(m.Memory)
}
