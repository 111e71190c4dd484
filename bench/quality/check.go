//go:build linux

package main

import (
	"context"
	"fmt"
	"math"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const (
	checkedWorkers = 2
	// checkedSteps is the number of steps that are timed on real workers, after the workers have finished tuning their
	// all-reduce. profiledSteps is the number of steps from which they are simulated.
	checkedSteps, profiledSteps = 11, 6
	// tolerance is the largest acceptable relative difference between a simulated step time and a real one.
	tolerance = 0.1
)

// checkResult compares a step of two real workers with its simulation. Times are in seconds.
type checkResult struct {
	About         string      `json:"about"`
	BitsPerSecond float64     `json:"bits_per_second"`
	Real          checkedStep `json:"real"`
	Simulated     checkedStep `json:"simulated"`
	CPU           string      `json:"cpu"`
	Commit        string      `json:"commit"`
}

type checkedStep struct {
	Step    float64 `json:"step"`
	Waiting float64 `json:"waiting"`
	Bytes   float64 `json:"bytes"`
	// Spread is the relative standard deviation of a worker's computing time.
	Spread float64 `json:"spread"`
}

// check validates the simulation against two real workers, which train the job with a small batch. Each worker has a
// whole core. The flag -slower decides whether computing or the link limits them. The check records both steps, and
// fails if the simulated one is too far from the real one.
func (m *matrix) check(ctx context.Context, p plans) {
	if err := m.predictTwo(ctx, p); err != nil {
		m.errs = append(m.errs, fmt.Errorf("%s: %w", p.title, err))
	}
}

func (m *matrix) predictTwo(ctx context.Context, p plans) error {
	lanes := checkedWorkers * p.eight.Spec.Lanes / machinesOf(p.eight)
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
	t, err := m.run(ctx, p, s, cell{Program: whole, Workers: checkedWorkers})
	if err != nil {
		return err
	}

	// The emulated links were slowed down by the factor m.slower, and the measured times were divided by that factor.
	// Multiplying by it gives the real times again.
	slower := float64(m.slower)
	r := checkResult{About: t.About, BitsPerSecond: linkRate / slower, CPU: t.CPU, Commit: t.Commit,
		Real: checkedStep{Step: t.Step * slower, Waiting: t.Waiting * slower, Bytes: goodput * t.Bytes, Spread: t.spread}}
	spread, err := m.measuredSpread() // This comes from earlier checks, so the run is not used to predict itself.
	if err != nil {
		return err
	}
	if r.Simulated, err = simulateTwo(ctx, j, r.BitsPerSecond, spread); err != nil {
		return err
	}
	if err := appendLine(m.checks, r); err != nil {
		return err
	}

	got, want := r.Simulated, r.Real
	fmt.Printf("| %s | %.0f | %.2f | %.2f | **%+.0f %%** | %.0f %%, %.0f %% | %.1f, %.1f | %.1f %%, %.1f %% |\n", r.About, r.BitsPerSecond/1e6,
		want.Step, got.Step, 100*(got.Step/want.Step-1), 100*want.Waiting/want.Step, 100*got.Waiting/got.Step,
		want.Bytes/1e6, got.Bytes/1e6, 100*want.Spread, 100*got.Spread)
	if math.Abs(got.Step/want.Step-1) > tolerance {
		return fmt.Errorf("the simulated step takes %.3g s, and the real one %.3g s", got.Step, want.Step)
	}
	return nil
}

// measuredSpread returns the value of the flag -spread, or else the pooled spread of the real workers in all checks.
func (o options) measuredSpread() (float64, error) {
	if o.spread >= 0 {
		return o.spread, nil
	}
	checks, err := readLines[checkResult](o.checks)
	var variance float64
	for _, c := range checks {
		variance += c.Real.Spread * c.Real.Spread / float64(len(checks))
	}
	return math.Sqrt(variance), err
}

// simulateTwo simulates a step of two workers with one core each. The real workers share this host's cache and memory,
// so it measures two profiles at the same time, and returns the mean of their simulations.
func simulateTwo(ctx context.Context, j *prepare.Job, bitsPerSecond, spread float64) (mean checkedStep, err error) {
	profiles := make([]bench.Profile, checkedWorkers)
	var twins errgroup.Group
	for i := range profiles {
		twins.Go(func() (err error) {
			profiles[i], err = bench.Measure(ctx, setupOf(j, checkedWorkers, 1), profiledSteps)
			return err
		})
	}
	if err := twins.Wait(); err != nil {
		return mean, err
	}

	mean.Spread = spread
	for _, p := range profiles {
		if err := p.MeasureRing(ctx, j.Spec.Net.GradientBits); err != nil {
			return mean, err
		}
		s, err := p.Simulate(bench.Length{}, cost.Link{BitsPerSecond: bitsPerSecond}, mean.Spread)
		if err != nil {
			return mean, err
		}
		mean.Step += float64(s.Step / checkedWorkers)
		mean.Waiting += float64(s.Waiting / checkedWorkers)
		mean.Bytes += float64(s.Bytes / checkedWorkers)
	}
	return mean, nil
}
