//go:build linux

package main

import (
	"context"
	"errors"
	"os"
	"runtime/debug"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// trainer trains a job in this process, as a single worker does.
type trainer struct {
	job     *prepare.Job
	engine  *tensor.Engine
	learner *nn.Trainer
	loop    *trainloop.Loop
	set     *dataset.Set
	batches *dataset.BatchReader
	cache   string

	step, stepsPerEpoch, localSteps int
	loss                            float64 // loss is the training loss of the latest update.
}

// prepare reads the job and its data.
func (n task) prepare(ctx context.Context, overrides ...string) (*prepare.Job, error) {
	text, err := os.ReadFile(n.path())
	if err != nil {
		return nil, err
	}
	spec, err := job.Reader{}.Decode(n.path(), text, append(n.overrides(), overrides...))
	if err != nil {
		return nil, err
	}
	return prepare.New(ctx, spec, n.root)
}

func newTrainer(ctx context.Context, n task, threads int, overrides ...string) (*trainer, error) {
	j, err := n.prepare(ctx, overrides...)
	if err != nil {
		return nil, err
	}
	t := &trainer{job: j, stepsPerEpoch: j.StepsPerEpoch(), localSteps: j.Plan.LocalSteps()}
	if t.engine, err = tensor.New(tensor.Config{Threads: threads, ISA: os.Getenv("LOCKSTEP_ISA")}); err != nil {
		return nil, err
	}
	if t.cache, err = os.MkdirTemp("", "lockstep-bench-"); err != nil {
		return nil, err
	}
	if t.set, err = dataset.Open(ctx, j.Spec.Data, j.Root, j.Train.Manifest, t.cache); err != nil {
		return nil, errors.Join(err, os.RemoveAll(t.cache))
	}
	t.batches = t.set.BatchReader(j.Train.Dealer)
	debug.FreeOSMemory() // Release the garbage from preparing the data, which a real worker would not have either.
	if t.learner, err = nn.NewTrainer(t.engine, j.Plan, j.Rows(j.Spec.Lanes), j.Spec.Lanes); err != nil {
		return nil, errors.Join(err, t.close())
	}
	t.learner.Init()
	t.loop = trainloop.Of(t.learner, trainloop.Source{})
	for lane := range j.Spec.Lanes {
		t.loop.Lanes = append(t.loop.Lanes, lane)
	}
	return t, nil
}

func (t *trainer) close() error {
	t.engine.Close()
	return errors.Join(t.set.Close(), os.RemoveAll(t.cache))
}

// train runs the given number of optimizer updates. Each read of a batch goes through the given callback, so that the
// caller can time the reads separately. That is useful because a real worker prefetches batches on another goroutine.
func (t *trainer) train(updates int, reading func(read func())) error {
	t.loop.Read = func(lanes []int, step int) (b *nn.Batch, err error) {
		reading(func() { b, err = t.batches.Read(lanes, t.step/t.stepsPerEpoch, t.step%t.stepsPerEpoch+step) })
		return b, err
	}
	for range updates {
		steps := trainloop.Steps(t.step%t.stepsPerEpoch, t.stepsPerEpoch, t.localSteps)
		outcome, err := t.loop.Update(steps)
		if err != nil {
			return err
		}
		t.step, t.loss = t.step+steps, outcome.Loss
	}
	return nil
}

func call(f func()) { f() }

// cpuTime reads a process or thread CPU-time clock, which is not affected by other programs.
func cpuTime(clock int32) time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		return 0
	}
	return time.Duration(t.Nano())
}
