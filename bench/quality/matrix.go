//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"runtime"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// planned is the cluster size for which jobs are planned.
const planned = 8

// plans holds the variants of one benchmark task: the single-machine job, and its adaptations to a cluster of 8
// machines.
type plans struct {
	task
	size
	one, eight *prepare.Job
	// These two variants exist only if adapting the job to 8 machines switches its optimizer to Muon. The field muon is
	// the single-machine job with Muon, and is not set for simulated tasks. The field own is the 8-machine job with the
	// original optimizer, and is set only for small tasks.
	muon, own *prepare.Job
	// slow is the job adapted to 8 machines on slow links. It is set only for small tasks, and only if the adapted job
	// uses local steps (local SGD).
	slow *prepare.Job
}

func (p plans) all() []*prepare.Job {
	return slices.DeleteFunc([]*prepare.Job{p.one, p.own, p.muon, p.eight, p.slow}, func(j *prepare.Job) bool { return j == nil })
}

// plansOf resolves the variants of each task in the suite s that the -jobs flag selects.
func (o options) plansOf(ctx context.Context, s size) (all []plans, err error) {
	for _, t := range s.tasks {
		if selected(o.jobs, t.name) {
			p := plans{task: t, size: s}
			if err := p.resolve(ctx, o.data); err != nil {
				return nil, fmt.Errorf("%s: %w", t.title, err)
			}
			all = append(all, p)
		}
	}
	return all, nil
}

func (p *plans) resolve(ctx context.Context, data string) (err error) {
	plan := func(to target) (j *prepare.Job) {
		if err == nil {
			j, err = p.plan(ctx, data, p.size, to)
		}
		return j
	}
	alone := target{machines: 1}
	// Simulated jobs specify no optimizer, so even a plan for one machine would choose its own. Use the unplanned job as
	// the baseline.
	if p.simulated != nil {
		alone = target{}
	}
	p.one, p.eight = plan(alone), plan(target{machines: planned, muon: true})
	if err == nil && p.eight.Spec.Lanes < p.lanes {
		p.eight, err = withLanes(ctx, p.eight, p.lanes)
	}
	if err != nil {
		return err
	}
	if p.eight.Spec.Net.Optimizer.Kind != p.one.Spec.Net.Optimizer.Kind && p.simulated == nil {
		p.muon = plan(target{machines: 1, muon: true})
		if p.size.name == "small" {
			p.own = plan(target{machines: planned})
		}
	}
	if p.size.name == "small" {
		if slow := plan(target{machines: planned, muon: true, slow: true}); err == nil && slow.Plan.LocalSteps() > 0 {
			p.slow = slow
		}
	}
	if slices.ContainsFunc(p.all(), func(j *prepare.Job) bool { return j.Spec.Net.Mixed != p.one.Spec.Net.Mixed }) {
		return errors.New("the plans differ in precision")
	}
	return err
}

// withLanes returns a copy of the job whose batch is divided into the given number of lanes (slices). The batch size
// stays the same.
func withLanes(ctx context.Context, j *prepare.Job, lanes int) (*prepare.Job, error) {
	spec, err := j.Spec.With(job.Setting{Path: "lanes", Value: lanes})
	if err != nil {
		return nil, err
	}
	return prepare.Outline(ctx, spec, j.Root)
}

// matrix runs the benchmark's measurements, and collects their timings and errors.
type matrix struct {
	options
	kept   *timings
	commit string
	errs   []error
}

// measureAll calls measure for each task that the flags select. It continues after a failed measurement, and returns
// all errors at the end.
func (o options) measureAll(ctx context.Context, measure func(*matrix, context.Context, plans)) error {
	s, err := o.chosenSize()
	kept, other := readTimings(o.timings)
	if err = errors.Join(err, other); err != nil {
		return err
	}
	all, err := o.plansOf(ctx, s)
	if err != nil {
		return err
	}
	m := &matrix{options: o, kept: kept, commit: table.Revision()}
	for _, p := range all {
		measure(m, ctx, p)
	}
	return errors.Join(append(m.errs, ctx.Err())...)
}

// The method ends times both ends of a job: its startup and the delivery of its model. In between, the job trains only
// a single step on a small batch. The simulation extrapolates the times of one machine to clusters. To check that, the
// flag -workers can also ask for eight emulated machines, which take much longer.
func (m *matrix) ends(ctx context.Context, p plans) {
	for i, j := range []*prepare.Job{p.one, p.eight} {
		workers, program := []int{1, planned}[i], []string{localEnds, ends}[i]
		if !selected(cmp.Or(m.workers, "1"), fmt.Sprint(workers)) {
			continue
		}
		lanes := workers
		s, err := newSample(ctx, j, 1, 1, job.Setting{Path: "lanes", Value: lanes}, job.Setting{Path: "global_batch", Value: lanes})
		m.errs = append(m.errs, err)
		if err == nil {
			m.measure(ctx, p, s, cell{Job: p.key(), Program: program, Workers: workers, Release: m.version})
		}
	}
}

// key returns a name for the task that is unique across all suites.
func (p plans) key() string { return p.size.name + " " + p.task.name }

// measure takes one measurement and appends it to the timings file, or records its failure in m.errs. It skips a
// measurement that already exists, unless -again is set.
func (m *matrix) measure(ctx context.Context, p plans, s *sample, c cell) {
	done := !m.again && slices.ContainsFunc(m.kept.all, func(t timing) bool { return t.cell == c })
	if done || ctx.Err() != nil {
		return
	}
	t, err := m.run(ctx, p, s, c)
	if err == nil {
		err = m.kept.add(t)
	}
	m.errs = append(m.errs, err)
}

// run takes one measurement on a newly created emulated cluster.
func (m *matrix) run(ctx context.Context, p plans, s *sample, c cell) (timing, error) {
	t := timing{cell: c, About: p.title + ", " + settings(s.short), Steps: len(s.work), CPU: cpuName(), Commit: m.commit}
	name, began := fmt.Sprintf("%s: %s on %d", t.About, c.Program, c.Workers), time.Now()
	ctx, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()
	err := onBed(ctx, c.Workers, func(ctx context.Context, b *bed) error {
		if c.Program == whole {
			b.quota = 1
		}
		t.Quota, b.unlimited = b.quota, c.Program == localEnds
		if b.unlimited {
			t.DataFactor = p.dataFactor()
		}
		return s.timeLockstep(ctx, b, m.program, &t)
	})
	if err != nil {
		return t, fmt.Errorf("%s: %w", name, errors.Join(err, ctx.Err()))
	}
	log.Printf("%s: step %.3g s, start %.3g s, delivery %.3g s; took %.0f s", name, t.Step, t.Start, t.Delivery, time.Since(began).Seconds())
	return t, nil
}

// cpuName returns the host's CPU model and number of cores.
func cpuName() string {
	return fmt.Sprintf("%s, %d cores", cmp.Or(table.CPUInfo("model name"), runtime.GOARCH), runtime.NumCPU())
}
