package cores

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/app/estimate"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Step is the first step of a job on one of its workers, without reading and without the all-reduce. With local
// steps it is a round.
type Step struct {
	// Batch has the records of the worker's lanes.
	Batch *nn.Batch
	// MuonRanks is the number of workers that divide Muon's matrices among them. Open sets it to all.
	MuonRanks int

	job   *prepare.Job
	set   *dataset.Set
	lanes []int
	read  func(lanes []int) (*nn.Batch, error)
}

// Open reads the first step of a job for the first of a number of workers. The caller must close it.
func Open(ctx context.Context, j *prepare.Job, workers int) (*Step, error) {
	lanes := (j.Spec.Lanes + workers - 1) / workers
	if machine.ThreadTime() == 0 {
		return nil, errors.New("timing the parts of a step needs the CPU time of a thread; run this on Linux or macOS")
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
	s := &Step{job: loaded, set: set, MuonRanks: workers}
	for lane := range lanes {
		s.lanes = append(s.lanes, lane)
	}
	s.read = func(lanes []int) (*nn.Batch, error) { return set.BatchReader(sampler).Read(lanes, 0, 0) }
	if s.Batch, err = s.read(s.lanes); err != nil {
		return nil, errors.Join(err, set.Close())
	}
	return s, nil
}

// Close releases the data.
func (s *Step) Close() error { return s.set.Close() }

// newLoop returns the loop that takes the step with an engine.
func (s *Step) newLoop(ctx context.Context, eng *tensor.Engine) (*trainloop.Loop, error) {
	trainer, err := nn.NewTrainer(eng, s.job.Plan, s.job.Rows(len(s.lanes)), len(s.lanes))
	if err != nil {
		return nil, err
	}
	trainer.Init()
	batch := s.Batch
	source := trainloop.Source{Lanes: s.lanes, Read: func([]int, int) (*nn.Batch, error) { return batch, ctx.Err() }}
	if s.job.Plan.LocalSteps() > 0 { // lanes take their steps alone
		batch, err = s.read(s.lanes[:1])
		return trainloop.Of(trainer, source), err
	}
	return trainloop.New(&firstRank{Trainer: trainer, ranks: s.MuonRanks}, nil, source), nil
}

// firstRank stands in for the all-gather of Muon's updates. The parts of the other ranks stay those of the first step.
type firstRank struct {
	*nn.Trainer
	ranks  int
	filled bool
}

// Directions implements trainloop.Trainer. It leaves nothing for the loop to compute.
func (f *firstRank) Directions(int) []nn.Directions {
	for _, d := range f.Trainer.Directions(f.ranks) {
		for rank := range d.Parts() {
			if rank == 0 || !f.filled {
				_ = d.Compute(rank) // only WatchProgress could make it fail
			}
		}
	}
	f.filled = true
	return nil
}
