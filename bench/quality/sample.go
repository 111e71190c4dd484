//go:build linux

package main

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// sample is a job that has been shortened for timing, to its first steps and a small evaluation.
type sample struct {
	short *prepare.Job
	cores int
	// work holds each step's number of tokens relative to an average step. It is all ones if the records have a fixed
	// length.
	work []float64
	// warmUp is the number of initial steps that are not timed. During them, the bit width of the quantized gradients
	// settles, and the all-reduce tries out its algorithms.
	warmUp int
}

// newSample shortens the job to the given number of steps, and applies any further settings. It turns off the
// verification of steps by recomputation.
func newSample(ctx context.Context, j *prepare.Job, cores, steps int, set ...job.Setting) (*sample, error) {
	set = append(set, job.Setting{Path: "steps", Value: steps}, job.Setting{Path: "workers.verify", Value: 0},
		// Checkpoint by step count instead of by time, because timers do not slow down with the test bed.
		job.Setting{Path: "checkpoint.every", Value: 1000})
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

// shortened returns the job setting that reduces a test or validation split to a few records. It returns nil if the
// split is missing or already that small.
func shortened(path string, files dataset.Files, split *prepare.Split) []job.Setting {
	const records = 4
	switch {
	case split == nil || split.Manifest.Records <= records:
		return nil
	case files.Fraction > 0:
		return []job.Setting{{Path: path + ".fraction", Value: files.Fraction * records / float64(split.Manifest.Records)}}
	}
	return []job.Setting{{Path: path + ".take", Value: records}}
}

// open opens the training dataset. The caller must close it.
func (s *sample) open(ctx context.Context) (*dataset.Set, error) {
	return dataset.Open(ctx, s.short.Spec.Data, s.short.Root, s.short.Train.Manifest, "")
}

// countTokens reads the first epoch's batches, to compute s.work for records of variable length.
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
		tokens += n
		if step < steps {
			s.work[step] = n
		}
	}
	length := tokens / float64(m.Records)
	for i := range s.work {
		s.work[i] /= length * float64(s.short.Spec.GlobalBatch)
	}
	return nil
}

func firstLanes(n int) (lanes []int) {
	for lane := range n {
		lanes = append(lanes, lane)
	}
	return lanes
}
