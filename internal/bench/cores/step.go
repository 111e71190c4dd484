package cores

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"time"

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

	job     *prepare.Job
	set     *dataset.Set
	lanes   []int
	workers int
	read    func(lanes []int) (*nn.Batch, error)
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
	s := &Step{job: loaded, set: set, workers: workers}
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

// Trace divides the step for a number of threads, and times it that many times on one.
func (s *Step) Trace(ctx context.Context, threads, runs int) (*Trace, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	eng, err := tensor.New(tensor.Config{Threads: threads})
	if err != nil {
		return nil, err
	}
	defer eng.Close()
	r, t := newRecorder(eng), &Trace{Threads: threads}
	return t, s.repeat(ctx, eng, runs, r.begin, func() { t.keepFaster(r.end()) })
}

// Measure returns the median of the seconds that the step takes on a number of threads.
func (s *Step) Measure(ctx context.Context, threads, runs int) (float64, error) {
	eng, err := tensor.New(tensor.Config{Threads: threads})
	if err != nil {
		return 0, err
	}
	defer eng.Close()
	var began time.Time
	var seconds []float64
	err = s.repeat(ctx, eng, runs, func() { began = time.Now() }, func() { seconds = append(seconds, time.Since(began).Seconds()) })
	if err != nil {
		return 0, err
	}
	slices.Sort(seconds)
	return (seconds[runs/2] + seconds[(runs-1)/2]) / 2, nil
}

// repeat takes the step once to map memory and find the exponents, and then that many times between begin and end.
// It calls begin again if the step must be repeated.
func (s *Step) repeat(ctx context.Context, eng *tensor.Engine, runs int, begin, end func()) error {
	debug.FreeOSMemory() // of the previous trainer
	trainer, err := nn.NewTrainer(eng, s.job.Plan, s.job.Rows(len(s.lanes)), len(s.lanes))
	if err != nil {
		return err
	}
	trainer.Init()
	if s.workers > 1 {
		trainer.DivideUpdates(s.workers, firstRank(s.workers))
	}
	batch, local := s.Batch, s.job.Plan.LocalSteps()
	if local > 0 { // lanes take their steps alone
		if batch, err = s.read(s.lanes[:1]); err != nil {
			return err
		}
	}
	loop := trainloop.Loop{Learner: trainloop.Of(trainer), Lanes: s.lanes, Repeating: func(bool) { begin() },
		Read: func([]int, int) (*nn.Batch, error) { return batch, ctx.Err() }}
	for run := range runs + 1 {
		begin()
		if _, err := loop.Update(max(local, 1)); err != nil {
			return err
		}
		if run > 0 {
			end()
		}
	}
	return nil
}

// firstRank stands in for the all-gather of Muon's updates. The parts of the other ranks stay those of the first step.
func firstRank(ranks int) func(nn.Directions) error {
	return func(d nn.Directions) (err error) {
		for ; ranks > 1; ranks-- {
			err = errors.Join(err, d.Compute(ranks-1))
		}
		return errors.Join(err, d.Compute(0))
	}
}
