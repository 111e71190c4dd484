package offload

import (
	"cmp"
	"context"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
)

// hostStall is the time after which a child that finishes no task is killed, also if it gets none.
const hostStall = time.Minute

// maxBallast bounds the untouched bytes that enlarge the heap of a child.
const maxBallast = 24 << 20

// Numbered is the input or the result of a task. A result without Data means that the task failed.
type Numbered struct {
	ID   int64
	Data []byte
}

// Host runs the tasks of another machine in child processes, so that no input can end this one.
type Host struct {
	children *child.Runner
	threads  int
	images   int64 // the imagefile.Budget of a child
	journal  *Journal
}

// NewHost returns a host whose children each have a number of threads.
func NewHost(children child.Config, threads int, journal *Journal) *Host {
	return &Host{child.NewRunner(children, hostStall), threads, min(cmp.Or(children.Memory/2, maxMemory), maxMemory), journal}
}

// Serve runs tasks with one setup in one child, until ctx ends or the child fails. It calls done concurrently.
func (h *Host) Serve(ctx context.Context, setup []byte, inputs <-chan Numbered, done func(Numbered) error) error {
	if tags := h.journal.begin(); tags != nil {
		if err := done(Numbered{Data: tags}); err != nil {
			return err
		}
	}

	var running sync.Map // ID -> taskKey
	ofSetup := h.journal.hash(setup)
	ctx = child.WithAnswerer(ctx, func(ctx context.Context, question []byte) ([]byte, error) {
		output, id, err := cutNumber(question)
		if key, ok := running.LoadAndDelete(id); ok && output != nil {
			h.journal.put(key.(taskKey), output)
		}
		if id != 0 {
			err = done(Numbered{id, output})
		}

		for err == nil {
			select {
			case input := <-inputs:
				key := taskKey{ofSetup, h.journal.hash(input.Data), TagOf(input.Data)}
				kept := h.journal.get(key)
				if kept == nil {
					running.Store(input.ID, key)
					return withNumber(input.Data, input.ID), nil
				}
				progress.Advance(ctx)
				err = done(Numbered{input.ID, kept})
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
		return nil, err
	})
	_, err := hostTask().Call(ctx, h.children, hostRequest{setup, h.threads, h.images})
	return err
}

// Forget drops the kept results, and those of the tasks that still run.
func (h *Host) Forget() { h.journal.forget() }

// Handler returns what a program with a Host must pass to child.Serve.
func Handler() child.Handler { return hostTask() }

type hostRequest struct {
	Setup   []byte
	Threads int
	Images  int64
}

func hostTask() child.Task[hostRequest, bool] {
	return child.Task[hostRequest, bool]{Name: "encode", Do: func(ctx context.Context, r hostRequest) (bool, error) {
		// Little stays live between two images, so the collector would run, and return its pages, after every few.
		ballast := make([]byte, min(r.Images/16, maxBallast))
		defer runtime.KeepAlive(ballast)

		var runner Runner
		g, ctx := errgroup.WithContext(imagefile.WithBudget(ctx, imagefile.NewBudget(r.Images)))
		for range r.Threads {
			g.Go(func() error { return runner.serve(ctx, r.Setup) })
		}
		return false, g.Wait()
	}}
}

// serve gives the parent each result in exchange for the next input.
func (r *Runner) serve(ctx context.Context, setup []byte) error {
	var result Numbered
	for {
		var input Numbered
		message, err := child.Ask(ctx, withNumber(result.Data, result.ID))
		if err == nil {
			input.Data, input.ID, err = cutNumber(message)
		}
		if err != nil {
			return err
		}
		result.ID = input.ID
		result.Data, _ = r.Run(ctx, Task{Setup: setup, Input: input.Data}) // the sender finds the error when it repeats the task
		progress.Advance(ctx)
	}
}
