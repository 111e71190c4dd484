//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"log"
	"maps"
	"math"
	"os"
	"runtime/debug"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
)

// memoryPerCore is the memory of a simulated machine, in bytes for each of its cores.
const memoryPerCore = 4 << 30

// subject identifies a task on machines with a given number of cores.
type subject struct {
	Task  string `json:"task"`
	Cores int    `json:"cores"`
}

// comparison holds the plans of one task.
type comparison struct {
	subject
	Title string `json:"title"`
	// DeltaBytes is the size of the trained weights, if most weights are frozen. The workers then deliver only those,
	// because the coordinator has the pretrained model. It is 0 if they deliver the whole model.
	DeltaBytes float64 `json:"delta_bytes,omitempty"`
	// InputBytes is the size of the data files, and Format is the job's data.format.
	InputBytes float64 `json:"input_bytes,omitempty"`
	Format     string  `json:"format"`
	// Rows holds the job without a plan, followed by its plan for each version and cluster.
	Rows   []planRow `json:"rows"`
	Commit string    `json:"commit"`
}

// storedProfile is the measurement of one kind of step.
type storedProfile struct {
	subject
	Kind string `json:"kind"` // Kind is the result of kindOfStep.
	// Derived is empty for a measured profile. Otherwise it says how the profile was computed from another one.
	Derived string        `json:"derived,omitempty"`
	CPU     string        `json:"cpu"`
	Commit  string        `json:"commit"`
	Profile bench.Profile `json:"profile"`
}

// findProfile returns the latest profile of the given kind of step.
func findProfile(all []storedProfile, s subject, kind string) (bench.Profile, bool) {
	for _, p := range slices.Backward(all) {
		if p.subject == s && p.Kind == kind {
			return p.Profile, true
		}
	}
	return bench.Profile{}, false
}

// planRow describes the plan of one version for one cluster.
type planRow struct {
	Version       string  `json:"version"`
	Machines      int     `json:"machines"` // Machines is the size of the cluster. The plan may use fewer.
	BitsPerSecond float64 `json:"bits_per_second"`
	Plan          string  `json:"plan"`
	// Kind is the result of kindOfStep. Plans whose steps compute the same share a profile.
	Kind string `json:"kind"`
	bench.Length
	Epochs float64 `json:"epochs"`
	// EpochBytes is the size of the shards of the training set. FirstBytes is the part that the first step needs.
	EpochBytes float64 `json:"epoch_bytes"`
	FirstBytes float64 `json:"first_bytes"`
	// HeldOutBytes is the size of the shards of the validation set and the test set.
	HeldOutBytes float64 `json:"held_out_bytes"`
}

// clusters returns the clusters for which the suite's jobs are planned and simulated.
func (s size) clusters() (all []target) {
	for _, machines := range s.simulated {
		for _, rate := range []float64{linkRate, 10 * linkRate} {
			all = append(all, target{machines: machines, muon: true, rate: rate})
		}
	}
	return all
}

// comparePlans plans the task for each cluster. It also returns the setup of each row of the comparison.
func (m *matrix) comparePlans(ctx context.Context, p plans) (c comparison, setups []bench.Setup, err error) {
	if c, err = p.newComparison(ctx, p.one); err != nil {
		return c, nil, err
	}
	c.subject, c.Commit = subject{p.key(), p.cores}, m.commit
	add := func(version string, to target, j *prepare.Job) {
		row, s := p.describe(j), setupOf(j, machinesOf(j), p.cores)
		row.Version, row.Machines, row.BitsPerSecond, row.Kind = version, max(to.machines, 1), to.rate, kindOfStep(s)
		c.Rows, setups = append(c.Rows, row), append(setups, s)
		log.Printf("%s, version %q, %.0f Gbit/s: %s; %s", p.title, version, to.rate/1e9, row.Plan, row.Kind)
	}

	add("", target{}, p.one)
	s := p.size
	s.set = "" // The overrides of a suite are only for its recorded results.
	for _, to := range s.clusters() {
		j, err := p.plan(ctx, m.data, s, to)
		if err != nil {
			return c, nil, err
		}
		add(m.version, to, j)
	}
	return c, setups, nil
}

// newComparison returns a comparison without rows, which holds the sizes that all plans of the task share. j is one of
// those plans.
func (t task) newComparison(ctx context.Context, j *prepare.Job) (comparison, error) {
	c := comparison{Title: t.title, Format: j.Spec.Data.Format}
	if 2*j.Plan.Trained() <= j.Plan.Parameters() {
		c.DeltaBytes = 4 * float64(j.Plan.Trained())
	}

	files, err := prepare.LocalFiles(ctx, j.Spec, j.Root)
	if err != nil {
		return c, err
	}
	bytes, err := sizeOf(slices.Values(files.Paths()))
	c.InputBytes = t.dataFactor() * bytes
	return c, err
}

// modelBytes returns the size of the files of a job's pretrained model.
func modelBytes(j *prepare.Job) (float64, error) {
	files, err := prepare.ModelFiles(j.Spec, j.Root)
	if err != nil {
		return 0, err
	}
	return sizeOf(maps.Values(files))
}

func sizeOf(files iter.Seq[string]) (bytes float64, err error) {
	for file := range files {
		info, err := os.Stat(file)
		if err != nil {
			return 0, err
		}
		bytes += float64(info.Size())
	}
	return bytes, nil
}

// setupOf returns the setup of a job on the given number of workers.
func setupOf(j *prepare.Job, workers, cores int) bench.Setup {
	lanes := (j.Spec.Lanes + workers - 1) / workers
	worker := prepare.Worker{Lanes: lanes, Threads: cores, Memory: float64(cores) * memoryPerCore}
	return bench.Setup{Job: j, Workers: workers, Cores: cores, Rows: j.RowsOn(worker)}
}

// kindOfStep describes the settings that decide what a worker computes in a step.
func kindOfStep(s bench.Setup) string {
	spec := s.Job.Spec
	return fmt.Sprintf("%d workers, batch %d, %d lanes, %d records at once, %s, int%d, mixed %t", s.Workers, spec.GlobalBatch, spec.Lanes,
		s.Rows, spec.Net.Optimizer.Kind, cmp.Or(spec.Net.GradientBits, 32), spec.Net.Mixed)
}

// describe returns the length and the data of a job, for the whole dataset that the task's data stand for.
func (t task) describe(j *prepare.Job) planRow {
	c, factor, train := j.Cost(), t.dataFactor(), j.Train.Manifest
	r := planRow{Plan: fmt.Sprintf("%s, %d lanes", settings(j), j.Spec.Lanes), Epochs: epochsOf(j) / factor}
	r.EpochBytes = factor * float64(train.Records*train.RecordBytes())
	r.FirstBytes = min(r.EpochBytes, float64(int64(j.Spec.Lanes)*train.Window*train.RecordBytes()))
	for _, held := range []*prepare.Split{j.Validation, j.Test} {
		if held != nil {
			r.HeldOutBytes += float64(factor * float64(held.Manifest.Records*held.Manifest.RecordBytes()))
		}
	}

	// The job evaluates after each epoch, and before the first one if it starts from trained weights. If those
	// evaluations use the validation set, the test set follows once.
	var evaluated float64
	if each := cmp.Or(j.Validation, j.Test); each != nil {
		times := math.Ceil(r.Epochs - 0.01) // A shortened dataset has a slightly different last step.
		if j.Start != nil {
			times++
		}
		evaluated = times * float64(each.Manifest.Records)
	}
	if j.Validation != nil && j.Test != nil {
		evaluated += float64(j.Test.Manifest.Records)
	}
	r.Length = bench.Length{Steps: c.Steps, Verify: j.Spec.Workers.Verify, Evaluated: factor * evaluated / float64(j.Spec.GlobalBatch)}
	return r
}

// storePlans appends the plans of a task to the file of simulations. It also encodes the data, which later commands
// then find in the cache.
func (m *matrix) storePlans(ctx context.Context, p plans) {
	c, _, err := m.comparePlans(ctx, p)
	if err == nil {
		err = appendLine(m.simulations, c)
	}
	m.errs = append(m.errs, err)
}

// profile measures each kind of step of the task and its plans that has no profile yet.
func (m *matrix) profile(ctx context.Context, p plans) {
	if err := m.measureProfiles(ctx, p); err != nil {
		m.errs = append(m.errs, fmt.Errorf("%s: %w", p.title, err))
	}
}

func (m *matrix) measureProfiles(ctx context.Context, p plans) error {
	known, err := readLines[storedProfile](m.profiles)
	if err != nil {
		return err
	}
	if m.again {
		known = nil
	}
	c, setups, err := m.comparePlans(ctx, p)
	if err != nil {
		return err
	}

	for _, s := range setups {
		stored := storedProfile{subject: c.subject, Kind: kindOfStep(s), CPU: cpuName(), Commit: m.commit}
		if _, found := findProfile(known, c.subject, stored.Kind); found {
			continue
		}
		debug.FreeOSMemory() // The previous trainer may hold gigabytes.
		if stored.Profile, err = bench.Measure(ctx, s, m.steps); err != nil {
			return err
		}
		if err := stored.Profile.MeasureRing(ctx, s.Job.Spec.Net.GradientBits); err != nil {
			return err
		}
		if err := appendLine(m.profiles, stored); err != nil {
			return err
		}
		log.Printf("%s, %s: %.3g CPU seconds", p.title, stored.Kind, stored.Profile.Runs)
		known = append(known, stored)
	}
	return nil
}
