//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// planned is the number of machines whose plan runs on all numbers of workers. The hooks are compared on as many.
const planned = 8

// plans holds the one-machine job of a task, and its plan for 8 machines.
type plans struct {
	task
	size
	one, eight *prepare.Job
	// If that plan switches to Muon, muon is the plan for one machine, and own that for 8 with the job's optimizer.
	// Only small jobs have own, and large ones have neither.
	muon, own *prepare.Job
	// slow is the plan for 8 machines on slow links. Small jobs have one if it has local steps.
	slow *prepare.Job
}

func (p plans) all() []*prepare.Job {
	return slices.DeleteFunc([]*prepare.Job{p.one, p.own, p.muon, p.eight, p.slow}, func(j *prepare.Job) bool { return j == nil })
}

// plansOf resolves the tasks of a size that -jobs selects.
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
	if p.size.name == "large" { // these jobs name no optimizer, so a plan would choose one
		alone = target{}
	}
	if p.one, p.eight = plan(alone), plan(target{machines: planned, muon: true}); err == nil && p.eight.Spec.Lanes < p.lanes {
		p.eight, err = withLanes(ctx, p.eight, p.lanes)
	}
	if err != nil {
		return err
	}
	if p.eight.Spec.Net.Optimizer.Kind != p.one.Spec.Net.Optimizer.Kind && p.size.name != "large" {
		if p.muon = plan(target{machines: 1, muon: true}); p.size.name == "small" {
			p.own = plan(target{machines: planned})
		}
	}
	if p.size.name == "small" {
		if slow := plan(target{planned, true, true}); err == nil && slow.Plan.LocalSteps() > 0 {
			p.slow = slow
		}
	}
	if slices.ContainsFunc(p.all(), func(j *prepare.Job) bool { return j.Spec.Net.Mixed != p.one.Spec.Net.Mixed }) {
		return errors.New("the plans differ in precision")
	}
	return err
}

// withLanes returns a plan with more lanes, and the same batch.
func withLanes(ctx context.Context, j *prepare.Job, lanes int) (*prepare.Job, error) {
	spec, err := j.Spec.With(job.Setting{Path: "lanes", Value: lanes})
	if err != nil {
		return nil, err
	}
	return prepare.Outline(ctx, spec, j.Root)
}

// matrix measures the cells of the benchmark.
type matrix struct {
	options
	kept   *timings
	commit string
	errs   []error
}

// measureAll calls measure for the tasks that the flags select. It goes on after a cell has failed.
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

// compare times the steps of a plan beside those of DistributedDataParallel.
func (m *matrix) compare(ctx context.Context, p plans) {
	s, err := newSample(ctx, p.eight, p.cores, sampleSteps(p.eight, m.seconds))
	if err != nil {
		m.errs = append(m.errs, err)
		return
	}
	for _, workers := range p.workers {
		m.measure(ctx, p, s, cell{Job: jobKey(p.eight), Program: lockstep, Workers: workers})
		for _, hook := range m.hooksFor(p, workers) {
			m.measure(ctx, p, s, cell{Job: jobKey(p.eight), Program: ddp, Workers: workers, Hook: hook})
		}
	}
}

// ends times the start and the delivery of the job on one machine, and of its plan on eight. One step of a small batch lies between them.
func (m *matrix) ends(ctx context.Context, p plans) {
	for i, j := range []*prepare.Job{p.one, p.eight} {
		workers := []int{1, planned}[i]
		if !selected(m.workers, fmt.Sprint(workers)) {
			continue
		}
		lanes := max(j.Spec.Lanes, workers)
		s, err := newSample(ctx, j, 1, 1, job.Setting{Path: "lanes", Value: lanes}, job.Setting{Path: "global_batch", Value: lanes})
		if m.errs = append(m.errs, err); err == nil {
			m.measure(ctx, p, s, cell{Job: p.key(), Program: ends, Workers: workers})
		}
	}
}

// key names a task among those of all sizes.
func (p plans) key() string { return p.size.name + " " + p.task.name }

func (m *matrix) hooksFor(p plans, ranks int) []string {
	switch best, _ := m.kept.best(jobKey(p.eight), ddp, planned); ranks {
	case 1:
		return []string{"none"}
	case planned:
		return hooks(p.eight, p.cores)
	default:
		return []string{cmp.Or(best.Hook, hooks(p.eight, p.cores)[0])}
	}
}

// measure adds the timing of a cell to the file, or its failure to errs.
func (m *matrix) measure(ctx context.Context, p plans, s *sample, c cell) {
	done := !m.again && slices.ContainsFunc(m.kept.all, func(t timing) bool { return t.cell == c })
	if done || ctx.Err() != nil || !selected(m.programs, c.Program) || !selected(m.workers, fmt.Sprint(c.Workers)) {
		return
	}
	t, err := m.run(ctx, p, s, c)
	if err == nil {
		err = m.kept.add(t)
	}
	m.errs = append(m.errs, err)
}

// run measures a cell on the test bed.
func (m *matrix) run(ctx context.Context, p plans, s *sample, c cell) (timing, error) {
	t := timing{cell: c, About: p.title + ", " + settings(s.short), Steps: len(s.work), CPU: cpuName(), Commit: m.commit}
	name, began := fmt.Sprintf("%s: %s on %d", t.About, strings.TrimSpace(c.Program+" "+c.Hook), c.Workers), time.Now()
	ctx, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()
	err := onBed(ctx, c.Workers, func(ctx context.Context, b *bed) error {
		if c.Program == whole {
			b.quota = 1
		}
		if t.Quota = b.quota; c.Program == ddp {
			return s.timeDDP(ctx, b, m.python, &t)
		}
		return s.timeLockstep(ctx, b, m.program, &t)
	})
	if err != nil {
		return t, fmt.Errorf("%s: %w", name, errors.Join(err, ctx.Err()))
	}
	log.Printf("%s: step %.3g s, start %.3g s, delivery %.3g s; took %.0f s", name, t.Step, t.Start, t.Delivery, time.Since(began).Seconds())
	return t, nil
}

// cpuName describes the host.
func cpuName() string {
	name := runtime.GOARCH
	info, _ := os.ReadFile("/proc/cpuinfo") // the architecture will do
	if found := regexp.MustCompile(`model name\s*: (.*)`).FindSubmatch(info); found != nil {
		name = string(found[1])
	}
	return fmt.Sprintf("%s, %d cores", name, runtime.NumCPU())
}
