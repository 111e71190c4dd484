//go:build linux

package main

import (
	"context"
	"fmt"
	"log"
	"math"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

const (
	// simulatedSteps is the number of steps that a simulation measures after the first one.
	simulatedSteps = 6
	// checkedSteps is the number of steps that are timed on real workers, after the workers have finished tuning their
	// all-reduce.
	checkedSteps = 11
	// tolerance is the largest acceptable relative difference between a simulated step time and a real one.
	tolerance = 0.1
)

// comparison holds the simulations of one task, which were measured in alternation. They cover the original job, its
// single-machine variant with Muon if there is one, and its plan for eight machines.
type comparison struct {
	subject
	Title  string      `json:"title"`
	Rows   []simulated `json:"rows"`
	CPU    string      `json:"cpu"`
	Commit string      `json:"commit"`
}

type subject struct {
	Task    string `json:"task"`
	Cores   int    `json:"cores"`
	Version string `json:"version"`
}

type simulated struct {
	Plan    string `json:"plan"`
	Workers int    `json:"workers"`
	bench.Simulation
}

// simulate simulates all variants of a task, and appends the results to the file of simulations.
func (m *matrix) simulate(ctx context.Context, p plans) {
	c := comparison{subject: subject{p.key(), p.cores, defaults.Of(p.eight.Spec).Version.Release()}, Title: p.title, CPU: cpuName(), Commit: m.commit}
	var setups []bench.Setup
	for _, j := range p.all() {
		setups = append(setups, bench.Setup{Job: j, Workers: machinesOf(j), Cores: p.cores, Link: target{}.link(p.size)})
	}
	results, err := bench.Simulate(ctx, setups, simulatedSteps)
	for i, r := range results {
		c.Rows = append(c.Rows, simulated{settings(setups[i].Job), setups[i].Workers, r})
		log.Printf("%s: %+v", p.title, c.Rows[i])
	}
	if err == nil {
		err = appendLine(m.simulations, c)
	}
	m.errs = append(m.errs, err)
}

// check validates the simulation against two real workers, which train the job with a small batch. Each worker has a
// whole core, and their link is slow enough to be the bottleneck. The check fails if the simulated step time is too far
// from the real one.
func (m *matrix) check(ctx context.Context, p plans) {
	if err := m.predictTwo(ctx, p); err != nil {
		m.errs = append(m.errs, fmt.Errorf("%s: %w", p.title, err))
	}
}

func (m *matrix) predictTwo(ctx context.Context, p plans) error {
	const workers, payload = 2, 0.95 // payload is the fraction of a link's bytes that is not protocol overhead.
	lanes := workers * p.eight.Spec.Lanes / machinesOf(p.eight)
	spec, err := p.eight.Spec.With(job.Setting{Path: "global_batch", Value: m.batch}, job.Setting{Path: "lanes", Value: lanes})
	if err != nil {
		return err
	}
	j, err := prepare.Outline(ctx, spec, p.eight.Root)
	if err != nil {
		return err
	}
	trials := overlap.TrialSteps(1 + (j.Plan.Trained()-1)/cost.BucketSize(j.Plan.Trained()))
	if trials+checkedSteps >= j.StepsPerEpoch() {
		return fmt.Errorf("an epoch needs more than %d steps; lower -batch", trials+checkedSteps)
	}
	s, err := newSample(ctx, j, m.slower, trials+checkedSteps)
	if err != nil {
		return err
	}
	s.warmUp = trials
	t, err := m.run(ctx, p, s, cell{Program: whole, Workers: workers})
	if err != nil {
		return err
	}

	// The emulated links were slowed down by the factor m.slower, and the measured times were divided by that factor.
	// Multiplying by it gives the real times again.
	slower := float64(m.slower)
	results, err := bench.Simulate(ctx, []bench.Setup{{Job: j, Workers: workers, Cores: 1, Link: cost.Link{BitsPerSecond: linkRate / slower}}}, simulatedSteps)
	if err != nil {
		return err
	}
	got, step := results[0], t.Step*slower
	fmt.Printf("| %s | %.0f | %.2f | %.2f | **%+.0f %%** | %.0f %% | %.0f %% | %.1f | %.1f |\n", t.About, linkRate/slower/1e6, step, got.Step, 100*(got.Step/step-1),
		100*t.Waiting/t.Step, 100*got.Waiting/got.Step, payload*t.Bytes/1e6, got.Bytes/1e6)
	if math.Abs(got.Step/step-1) > tolerance {
		return fmt.Errorf("the simulated step takes %.3g s, and the real one %.3g s", got.Step, step)
	}
	return nil
}
