//go:build linux

package main

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// A sample of steady steps has between minSteps and maxSteps.
const minSteps, maxSteps = 5, 25

// sample is a plan, cut to its first steps and a short evaluation.
type sample struct {
	short *prepare.Job
	cores int
	// work has the tokens of each step over those of a mean step, or 1 if records do not differ in length.
	work []float64
	// length is the mean number of tokens of such records.
	length float64
	// warmUp is the number of steps before the steady ones. In them the width of quantized gradients settles, and the ring tries its algorithms.
	warmUp int
}

// sampleSteps returns the steps of a sample that takes about some CPU seconds. It does not depend on the machine.
func sampleSteps(j *prepare.Job, seconds float64) int {
	step := j.Cost().Step([]cost.Worker{{}}, cost.Link{}).Seconds()
	return min(max(int(seconds/step), minSteps), maxSteps, j.StepsPerEpoch()-1)
}

// newSample cuts a plan, and gives it some settings. It verifies no step.
func newSample(ctx context.Context, j *prepare.Job, cores, steps int, set ...job.Setting) (*sample, error) {
	set = append(set, job.Setting{Path: "steps", Value: steps}, job.Setting{Path: "workers.verify", Value: 0},
		job.Setting{Path: "checkpoint.every", Value: 1000}) // not by time, which is not dilated
	set = append(set, shortened("data.test", j.Spec.Data.Test, j.Test)...)
	set = append(set, shortened("data.validation", j.Spec.Data.Validation, j.Validation)...)
	spec, err := j.Spec.With(set...)
	if err != nil {
		return nil, err
	}
	s := &sample{cores: cores, warmUp: (steps + 1) / 2}
	if s.short, err = prepare.Resolve(ctx, spec, j.Root); err != nil {
		return nil, err
	}
	return s, s.countTokens(ctx, steps)
}

// shortened returns the setting that leaves a split, which may be nil, only a few records.
func shortened(path string, files dataset.Files, split *prepare.Split) []job.Setting {
	const records = 64
	switch {
	case split == nil || split.Manifest.Records <= records:
		return nil
	case files.Fraction > 0:
		return []job.Setting{{Path: path + ".fraction", Value: files.Fraction * records / float64(split.Manifest.Records)}}
	}
	return []job.Setting{{Path: path + ".take", Value: records}}
}

// open returns the training records. The caller must close them.
func (s *sample) open(ctx context.Context) (*dataset.Set, error) {
	return dataset.Open(ctx, s.short.Spec.Data, s.short.Root, s.short.Train.Manifest, "")
}

// countTokens sets work and length.
func (s *sample) countTokens(ctx context.Context, steps int) error {
	m := s.short.Train.Manifest
	for range steps {
		s.work = append(s.work, 1)
	}
	if steps == 1 || !s.short.Plan.Input().AllFeatures()[0].Variable {
		return nil
	}
	set, err := s.open(ctx)
	if err != nil {
		return err
	}
	defer set.Close()
	batches, tokens := set.BatchReader(s.short.Train.Dealer), 0.0
	for step := range s.short.StepsPerEpoch() {
		b, err := batches.Read(firstLanes(s.short.Spec.Lanes), 0, step)
		if err != nil {
			return err
		}
		n := float64(b.Inputs[0].Offsets[b.Len()])
		if tokens += n; step < steps {
			s.work[step] = n
		}
	}
	s.length = tokens / float64(m.Records)
	for i := range s.work {
		s.work[i] /= s.length * float64(s.short.Spec.GlobalBatch)
	}
	return nil
}

func firstLanes(n int) (lanes []int) {
	for lane := range n {
		lanes = append(lanes, lane)
	}
	return lanes
}
