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
	cores      int
	one, eight *prepare.Job
}

// plansOf resolves the tasks of a size that -jobs selects.
func (o options) plansOf(ctx context.Context, s size) (all []plans, err error) {
	for _, t := range s.tasks {
		if !selected(o.jobs, t.name) {
			continue
		}
		p := plans{task: t, cores: s.cores}
		if p.one, err = t.plan(ctx, o.data, 1, s.cores); err == nil {
			p.eight, err = t.plan(ctx, o.data, planned, s.cores)
		}
		if err == nil && p.eight.Spec.Lanes < s.lanes {
			p.eight, err = withLanes(ctx, p.eight, s.lanes)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", t.title, err)
		}
		all = append(all, p)
	}
	return all, nil
}

// withLanes returns a plan with more lanes, and the same batch.
func withLanes(ctx context.Context, j *prepare.Job, lanes int) (*prepare.Job, error) {
	spec, err := j.Spec.With(job.Setting{Path: "lanes", Value: lanes})
	if err != nil {
		return nil, err
	}
	return prepare.Resolve(ctx, spec, j.Root)
}

// matrix measures the cells of the benchmark.
type matrix struct {
	options
	kept     *timings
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
	m := &matrix{options: o, kept: kept, samples: map[string]*sample{}}
	for _, p := range all {
		m.measure(ctx, p, p.one, cell{Program: lockstep, Workers: 1})
	}
	for _, workers := range o.workers {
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
	if done || ctx.Err() != nil || !selected(m.programs, c.Program) || !slices.Contains(m.workers, c.Workers) {
		return
	}
	m.measured = append(m.measured, c)
	t := timing{cell: c, About: p.title + ", " + settings(j), Steps: sampleSteps(j, m.seconds), CPU: cpuName(), Commit: table.Revision()}
	name, began := fmt.Sprintf("%s: %s on %d", t.About, strings.TrimSpace(c.Program+" "+c.Hook), c.Workers), time.Now()
	ctx, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()
	err := m.fill(ctx, p, j, &t)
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

// fill measures the cell of t.
func (m *matrix) fill(ctx context.Context, p plans, j *prepare.Job, t *timing) (err error) {
	if t.Workers > j.Spec.Lanes {
		return fmt.Errorf("the plan has only %d lanes", j.Spec.Lanes)
	}
	s := m.samples[t.Job]
	if s == nil {
		if s, err = newSample(ctx, j, p.cores, t.Steps); err != nil {
			return err
		}
		m.samples[t.Job] = s
	}
	if t.Program == lockstep {
		if t.ThreadLoss, t.Alone, err = s.threadLoss(ctx, t.Workers); err != nil {
			return err
		}
	}
	return onBed(ctx, t.Workers, func(ctx context.Context, b *bed) error {
		if t.Quota = b.quota; t.Program == ddp {
			return s.timeDDP(ctx, b, m.python, t)
		}
		if err := s.timeLockstep(ctx, b, m.program, t); err != nil || t.Workers == 1 {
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
