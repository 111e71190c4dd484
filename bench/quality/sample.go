//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// A sample has between minSteps and maxSteps steps.
const minSteps, maxSteps = 5, 25

// sample is a plan, cut to its first steps and a short evaluation.
type sample struct {
	full, short *prepare.Job
	// submitted is the job that the test bed trains: that of short, except on slow links.
	submitted *job.Spec
	cores     int
	// work has the tokens of each step over those of a mean step, or 1 if records do not differ in length.
	work []float64
	// length is the mean number of tokens of such records.
	length float64
}

// warmUp returns the number of steps before the steady ones. In them the width of quantized gradients settles, and the ring tries its algorithms.
func (s *sample) warmUp() int { return (len(s.work) + 1) / 2 }

// sampleSteps returns the steps of a sample that takes about some CPU seconds. It does not depend on the machine.
func sampleSteps(j *prepare.Job, seconds float64) int {
	step := j.Cost().Step([]cost.Worker{{}}, cost.Link{}).Seconds()
	return min(max(int(seconds/step), minSteps), maxSteps, j.StepsPerEpoch()-1)
}

// newSample cuts a plan. It verifies no step: see timing.seconds.
func newSample(ctx context.Context, j *prepare.Job, cores, steps int) (*sample, error) {
	if j.Test == nil || j.Validation != nil || steps < minSteps {
		return nil, fmt.Errorf("the job needs test data, no validation data, and more than %d steps per epoch", minSteps)
	}
	records := min(j.Test.Manifest.Records, int64(max(1, steps/4)*j.Spec.GlobalBatch))
	test := job.Setting{Path: "data.test.take", Value: int(records)}
	if f := j.Spec.Data.Test.Fraction; f > 0 {
		test = job.Setting{Path: "data.test.fraction", Value: f * float64(records) / float64(j.Test.Manifest.Records)}
	}
	spec, err := j.Spec.With(test, job.Setting{Path: "steps", Value: steps}, job.Setting{Path: "workers.verify", Value: 0},
		job.Setting{Path: "checkpoint.every", Value: 1000}) // not by time, which is not dilated
	if err == nil && j.Plan.LocalSteps() > 0 {
		spec, err = spec.With(job.Setting{Path: "local_steps.steps", Value: sampleRoundSteps})
	}
	if err != nil {
		return nil, err
	}
	s := &sample{full: j, cores: cores}
	if s.short, err = prepare.Resolve(ctx, spec, j.Root); err != nil {
		return nil, err
	}
	if s.submitted = s.short.Spec; onSlowLinks(j) {
		s.submitted, err = inRounds(s.short)
	}
	return s, errors.Join(err, s.countTokens(ctx, steps))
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
	if !s.short.Plan.Input().AllFeatures()[0].Variable {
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

// evaluations returns the work of all evaluations of the plan, over that of the sample's last one.
func (s *sample) evaluations(alsoAtStart bool) float64 {
	_, epochs := s.full.Length()
	ratio := s.full.Cost().Evaluation / s.short.Cost().Evaluation
	if alsoAtStart {
		ratio += ratio / float64(epochs)
	}
	return ratio
}
