package offload

import (
	"cmp"
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
)

// hostStall is the time after which a child that finishes no task is killed, also if it gets none.
const hostStall = time.Minute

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
}

// NewHost returns a host whose children each have a number of threads.
func NewHost(children child.Config, threads int) *Host {
	return &Host{child.NewRunner(children, hostStall), threads, min(cmp.Or(children.Memory/2, maxMemory), maxMemory)}
}

// Serve runs tasks with one setup in one child, until ctx ends or the child fails. It calls done concurrently.
func (h *Host) Serve(ctx context.Context, setup []byte, inputs <-chan Numbered, done func(Numbered) error) error {
	ctx = child.WithAnswerer(ctx, func(ctx context.Context, question []byte) ([]byte, error) {
		var result Numbered
		err := unpack(question, &result)
		if err == nil && result.ID != 0 {
			err = done(result)
		}
		if err != nil {
			return nil, err
		}
		select {
		case input := <-inputs:
			return pack(input)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	})
	_, err := hostTask().Call(ctx, h.children, hostRequest{setup, h.threads, h.images})
	return err
}

// Handler returns what a program with a Host must pass to child.Serve.
func Handler() child.Handler { return hostTask() }

type hostRequest struct {
	Setup   []byte
	Threads int
	Images  int64
}

func hostTask() child.Task[hostRequest, bool] {
	return child.Task[hostRequest, bool]{Name: "encode", Do: func(ctx context.Context, r hostRequest) (bool, error) {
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
		message, err := pack(result)
		if err == nil {
			message, err = child.Ask(ctx, message)
		}
		if err == nil {
			err = unpack(message, &input)
		}
		if err != nil {
			return err
		}
		result.ID = input.ID
		result.Data, _ = r.Run(ctx, Task{Setup: setup, Input: input.Data}) // the sender finds the error when it repeats the task
		progress.Advance(ctx)
	}
}
