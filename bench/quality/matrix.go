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
	"github.com/lockstep-ml/lockstep/internal/bench"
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
	// Only small jobs have own.
	muon, own *prepare.Job
	// slow is the plan for 8 machines on slow links. Long jobs have one, and small jobs if it has local steps.
	slow *prepare.Job
}

// baseline returns the best one-machine job with the optimizer of the plan.
func (p plans) baseline() *prepare.Job { return cmp.Or(p.muon, p.one) }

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
	if p.one, p.eight = plan(target{machines: 1}), plan(target{machines: planned, muon: true}); err == nil && p.eight.Spec.Lanes < p.lanes {
		p.eight, err = withLanes(ctx, p.eight, p.lanes)
	}
	if err != nil {
		return err
	}
	if p.eight.Spec.Net.Optimizer.Kind != p.one.Spec.Net.Optimizer.Kind {
		if p.muon = plan(target{machines: 1, muon: true}); p.size.name == "small" {
			p.own = plan(target{machines: planned})
		}
	}
	if slow := plan(target{planned, true, true}); err == nil && (p.size.name == "long" || p.size.name == "small" && slow.Plan.LocalSteps() > 0) {
		p.slow = slow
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
	kept     *timings
	commit   string
	samples  map[string]*sample // by job
	measured []cell
	errs     []error
}

// time measures what has no timing yet, the most important cells first. It goes on after a cell has failed.
func (o options) time(ctx context.Context) error {
	s, err := o.chosenSize()
	kept, other := readTimings(o.timings)
	if err = errors.Join(err, other); err != nil {
		return err
	}
	all, err := o.plansOf(ctx, s)
	if err != nil {
		return err
	}
	m := &matrix{options: o, kept: kept, commit: table.Revision(), samples: map[string]*sample{}}
	for _, p := range all {
		m.measure(ctx, p, p.one, cell{Program: lockstep, Workers: 1})
		for _, j := range []*prepare.Job{p.muon, p.slow} {
			if j != nil {
				m.measure(ctx, p, j, cell{Program: lockstep, Workers: j.Spec.Scale.Planned})
			}
		}
	}
	for _, workers := range s.workers {
		for _, p := range all {
			m.measure(ctx, p, p.eight, cell{Program: lockstep, Workers: workers})
		}
		for _, p := range all {
			for _, hook := range m.hooksFor(p, workers) {
				m.measure(ctx, p, p.eight, cell{Program: ddp, Workers: workers, Hook: hook})
			}
		}
	}
	return errors.Join(append(m.errs, ctx.Err())...)
}

func (m *matrix) hooksFor(p plans, ranks int) []string {
	switch best, _ := m.kept.best(p.eight, ddp, planned); ranks {
	case 1:
		return []string{"none"}
	case planned:
		return hooks(p.eight, p.cores)
	default:
		return []string{cmp.Or(best.Hook, hooks(p.eight, p.cores)[0])}
	}
}

// measure adds the timing of a cell to the file, or its failure to errs.
func (m *matrix) measure(ctx context.Context, p plans, j *prepare.Job, c cell) {
	c.Job = jobKey(j)
	done := slices.Contains(m.measured, c) || !m.again && slices.ContainsFunc(m.kept.all, func(t timing) bool { return t.cell == c })
	if done || ctx.Err() != nil || !selected(m.programs, c.Program) || !selected(m.workers, fmt.Sprint(c.Workers)) {
		return
	}
	m.measured = append(m.measured, c)
	t := timing{cell: c, About: p.title + ", " + settings(j), Steps: sampleSteps(j, m.seconds), CPU: cpuName(), Commit: m.commit}
	name, began := fmt.Sprintf("%s: %s on %d", t.About, strings.TrimSpace(c.Program+" "+c.Hook), c.Workers), time.Now()
	ctx, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()
	t, err := m.run(ctx, p, j, t)
	if err == nil {
		log.Printf("%s: %.4g records/s; took %.0f s", name, float64(j.Spec.GlobalBatch)/t.Step, time.Since(began).Seconds())
		err = m.kept.add(t)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", name, errors.Join(err, ctx.Err()))
		log.Print(err)
		m.errs = append(m.errs, err)
	}
}

// run measures the cell of t once.
func (m *matrix) run(ctx context.Context, p plans, j *prepare.Job, t timing) (_ timing, err error) {
	if t.Workers > j.Spec.Lanes {
		return t, fmt.Errorf("the plan has only %d lanes", j.Spec.Lanes)
	}
	s := m.samples[t.Job]
	if s == nil {
		if s, err = newSample(ctx, j, p.cores, t.Steps); err != nil {
			return t, err
		}
		m.samples[t.Job] = s
	}
	if t.Program == lockstep {
		if t.ThreadLoss, t.Alone, err = s.threadLoss(ctx, t.Workers); err != nil {
			return t, err
		}
	}
	err = m.fill(ctx, s, &t)
	return t, err
}

// fill measures the cell of t on the test bed.
func (m *matrix) fill(ctx context.Context, s *sample, t *timing) error {
	j := s.full
	return onBed(ctx, t.Workers, func(ctx context.Context, b *bed) error {
		if onSlowLinks(j) {
			if err := b.useWAN(j.Spec.Scale); err != nil {
				return err
			}
		}
		if t.Quota = b.quota; t.Program == ddp {
			return s.timeDDP(ctx, b, m.python, t)
		}
		if err := s.timeLockstep(ctx, b, m.program, t); err != nil || t.Workers == 1 || b.wan != nil {
			return err
		}
		perByte, err := bench.RingSecondsPerByte(ctx, b.dir, j.Spec.Net.GradientBits)
		t.RingCPU = perByte * t.Bytes
		return err
	})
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
