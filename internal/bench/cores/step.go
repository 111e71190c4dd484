package cores

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/submission/estimate"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Step is a training step that can be timed repeatedly: the first step of a job, on one worker and without data
// loading. For a job with local steps (local SGD), it stands for a whole round between synchronizations.
type Step struct {
	job   *prepare.Job
	set   *dataset.Set
	lanes []int
	read  func(lanes []int) (*nn.Batch, error)
}

// Open prepares the first step of a job for timing. The caller must close the Step.
func Open(ctx context.Context, j *prepare.Job) (*Step, error) {
	lanes := j.Spec.Lanes
	if machine.ThreadTime() == 0 {
		return nil, errors.New("this benchmark needs per-thread CPU times, which this system does not report; run it on Linux or macOS")
	}
	if need, has := j.Memory(lanes), float64(machine.Memory()); has > 0 && need > has {
		return nil, fmt.Errorf("a step needs about %.1f GB, but this machine has %.1f GB; lower global_batch with --set", need/1e9, has/1e9)
	}
	loaded, err := j.WithWeights()
	if err != nil {
		return nil, err
	}
	set, sampler, err := estimate.OpenSample(ctx, j)
	if err != nil {
		return nil, err
	}
	s := &Step{job: loaded, set: set}
	for lane := range lanes {
		s.lanes = append(s.lanes, lane)
	}
	s.read = func(lanes []int) (*nn.Batch, error) { return set.BatchReader(sampler).Read(lanes, 0, 0) }
	return s, nil
}

// Close releases the data.
func (s *Step) Close() error { return s.set.Close() }

// newLoop returns a training loop that runs the step on the given tensor engine.
func (s *Step) newLoop(ctx context.Context, eng *tensor.Engine) (*trainloop.Loop, error) {
	trainer, err := nn.NewTrainer(eng, s.job.Plan, s.job.Rows(len(s.lanes)), len(s.lanes))
	if err != nil {
		return nil, err
	}
	trainer.Init()
	lanes := s.lanes
	// With local steps, each lane (slice of the batch) trains separately, so read one lane's batch.
	if s.job.Plan.LocalSteps() > 0 {
		lanes = lanes[:1]
	}
	batch, err := s.read(lanes)
	return trainloop.Of(trainer, trainloop.Source{Lanes: s.lanes, Read: func([]int, int) (*nn.Batch, error) { return batch, ctx.Err() }}), err
}
