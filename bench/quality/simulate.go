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
	// simulatedSteps follow the first one.
	simulatedSteps = 6
	// checkedSteps of real workers follow their trials of groupings.
	checkedSteps = 11
	// tolerance is the fraction by which a simulated step may differ from that of real workers.
	tolerance = 0.1
)

// comparison holds simulations that took turns: of a job, of its plan for one machine if that has Muon, and of its plan for eight.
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

// simulate adds the comparison of a task to the file.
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

// check trains a plan with a small batch on two real workers. Each has a whole core, and a link so slow that it limits them.
// The simulation must predict their step.
func (m *matrix) check(ctx context.Context, p plans) {
	if err := m.predictTwo(ctx, p); err != nil {
		m.errs = append(m.errs, fmt.Errorf("%s: %w", p.title, err))
	}
}

func (m *matrix) predictTwo(ctx context.Context, p plans) error {
	const workers, payload = 2, 0.95 // the fraction of the bytes on a link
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

	slower := float64(m.slower) // the test bed takes that for its dilation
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
