//go:build linux

package main

import (
	"context"
	"errors"
	"os"
	"runtime/debug"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// trainer trains a job in this process, as a single worker does.
type trainer struct {
	engine  *tensor.Engine
	learner *nn.Trainer
	set     *dataset.Set
	batches *dataset.BatchReader
	lanes   []int
	cache   string

	step, stepsPerEpoch int
}

func newTrainer(ctx context.Context, n network, threads int) (*trainer, error) {
	data, err := writeData()
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(n.path())
	if err != nil {
		return nil, err
	}
	spec, err := job.Reader{}.Decode(n.path(), text, n.sets)
	if err != nil {
		return nil, err
	}
	j, err := prepare.New(ctx, spec, data)
	if err != nil {
		return nil, err
	}
	t := &trainer{stepsPerEpoch: j.StepsPerEpoch()}
	for lane := range j.Spec.Lanes {
		t.lanes = append(t.lanes, lane)
	}
	if t.engine, err = tensor.New(tensor.Config{Threads: threads}); err != nil {
		return nil, err
	}
	if t.cache, err = os.MkdirTemp("", "lockstep-bench-"); err != nil {
		return nil, err
	}
	if t.set, err = dataset.Open(ctx, j.Spec.Data, j.Root, j.Train.Manifest, t.cache); err != nil {
		return nil, errors.Join(err, os.RemoveAll(t.cache))
	}
	t.batches = t.set.BatchReader(j.Train.Dealer)
	debug.FreeOSMemory() // a worker does not keep the garbage of reading the data either
	if t.learner, err = nn.NewTrainer(t.engine, j.Plan, j.Rows(len(t.lanes)), len(t.lanes)); err != nil {
		return nil, errors.Join(err, t.close())
	}
	t.learner.Init()
	return t, nil
}

func (t *trainer) close() error {
	t.engine.Close()
	return errors.Join(t.set.Close(), os.RemoveAll(t.cache))
}

// train takes steps. It calls reading around the reading of each batch, which a worker does ahead
// on another goroutine. Steps that are repeated for their exponents count like others.
func (t *trainer) train(steps int, reading func(read func())) (err error) {
	for range steps {
		var batch *nn.Batch
		reading(func() { batch, err = t.batches.Read(t.lanes, t.step/t.stepsPerEpoch, t.step%t.stepsPerEpoch) })
		if err != nil {
			return err
		}
		if err := t.learner.Gradient(batch, func(int) {}); err != nil {
			return err
		}
		if _, err := t.learner.Commit(); err != nil {
			return err
		}
		t.step++
	}
	return nil
}

func call(f func()) { f() }

// cpuTime reads a clock of CPU time, which other programs do not advance.
func cpuTime(clock int32) time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		return 0
	}
	return time.Duration(t.Nano())
}
