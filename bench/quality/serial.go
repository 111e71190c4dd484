//go:build linux

package main

import (
	"context"
	"errors"
	"math"
	"runtime/debug"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// On the test bed one thread gets the whole quota, as if all code were divided evenly among the cores.
// This file measures, in this process and without dilation, by how much it is not.

// handover is the assumed time to start the threads of an operation and to wait for the last.
const handover = 5 * time.Microsecond

// threadLoss returns the time that one of some workers computes in a step on all its cores, over an even division of that work.
// alone is the time of that even division: what the test bed would show if throttling cost nothing.
func (s *sample) threadLoss(ctx context.Context, workers int) (loss, alone float64, err error) {
	defer debug.FreeOSMemory()
	j, err := s.short.WithWeights()
	if err != nil {
		return 0, 0, err
	}
	set, err := s.open(ctx)
	if err != nil {
		return 0, 0, err
	}
	defer set.Close()
	eng, err := tensor.New(tensor.Config{Threads: s.cores})
	if err != nil {
		return 0, 0, err
	}
	defer eng.Close()
	lanes, threads := firstLanes((j.Spec.Lanes+workers-1)/workers), &schedule{busy: make([]time.Duration, s.cores)}
	eng.Serialize(threads.run)
	trainer, err := nn.NewTrainer(eng, j.Plan, j.Rows(len(lanes)), len(lanes))
	if err != nil {
		return 0, 0, err
	}
	trainer.Init()
	trainer.DivideUpdates(workers, firstRank(workers))
	batch, err := set.BatchReader(j.Train.Dealer).Read(lanes, 0, 0)
	if err != nil {
		return 0, 0, err
	}
	loop := trainloop.Loop{Learner: trainloop.Of(trainer), Lanes: lanes, Read: func(_ []int, step int) (*nn.Batch, error) {
		if step == 0 {
			threads.reset() // only the last attempt of an update counts
		}
		return batch, nil
	}}
	steps := max(s.full.Plan.LocalSteps(), 1)
	loss, alone = math.Inf(1), math.Inf(1) // of the best step: the first maps memory
	for i, began := 0, time.Now(); err == nil && (i < 2 || i < len(s.work) && time.Since(began) < time.Second); i++ {
		if _, err = loop.Update(steps); i > 0 {
			loss, alone = min(loss, threads.loss()), min(alone, (machine.CPUTime()-threads.began).Seconds())
		}
	}
	if in := batch.Inputs[0]; s.length > 0 { // as for records of the mean length
		alone *= s.length * float64(batch.Len()) / float64(in.Offsets[batch.Len()])
	}
	return loss, alone / float64(s.cores*steps), err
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

// schedule times the parts of operations on one thread, and gives each, in their order, to the first free one of several.
type schedule struct {
	began             time.Duration // all are CPU times
	divided, parallel time.Duration // the operations' time on one thread, and on all
	busy              []time.Duration
}

func (s *schedule) reset() { s.began, s.divided, s.parallel = machine.CPUTime(), 0, 0 }

func (s *schedule) run(parts int, part func(int)) {
	clear(s.busy)
	began := machine.CPUTime()
	last := began
	for i := range parts {
		part(i)
		now := machine.CPUTime()
		s.busy[slices.Index(s.busy, slices.Min(s.busy))] += now - last
		last = now
	}
	s.divided, s.parallel = s.divided+last-began, s.parallel+slices.Max(s.busy)+handover
}

// loss returns the time since reset on all threads, over an even division of it.
func (s *schedule) loss() float64 {
	all := machine.CPUTime() - s.began
	return float64(len(s.busy)) * (all - s.divided + s.parallel).Seconds() / all.Seconds()
}
