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

// hostStall is how long a child process may go without finishing a task before it is killed. This also ends a child
// that receives no tasks.
const hostStall = time.Minute

// maxBallast is the maximum size of the ballast, an unused allocation that makes a child's garbage collector run less
// often.
const maxBallast = 24 << 20

// Numbered is the input or the result of a task, with the task's ID. A result without Data means that the task failed.
type Numbered struct {
	ID   int64
	Data []byte
	// Piece is set in the input of a task whose pixels stay on this machine. Kept is set in the result of a shard's last
	// piece, and is the shard's name.
	Piece Piece
	Kept  string
}

// Host runs encoding tasks on behalf of another machine. It runs them in child processes, so that bad input cannot
// crash this process.
type Host struct {
	children *child.Runner
	threads  int
	images   int64 // the memory, in bytes, that a child may use for decoding images
	journal  *Journal
}

// NewHost returns a host whose child processes each use the given number of threads. The host writes the shards that
// it keeps to the journal's directory, and counts them against the same budget.
func NewHost(children child.Config, threads int, journal *Journal) *Host {
	return &Host{child.NewRunner(children, hostStall), threads, min(cmp.Or(children.Memory/2, maxMemory), maxMemory), journal}
}

// Serve runs a stream of encoding tasks in a single child process, until ctx ends or the child fails. All tasks use the
// same setup, which holds the serialized tokenizers. Serve passes each result to the given callback, which may be
// called concurrently.
func (h *Host) Serve(ctx context.Context, setup []byte, inputs <-chan Numbered, done func(Numbered) error) error {
	// First tell the leader which task results this worker has already cached.
	if tags := h.journal.begin(); tags != nil {
		if err := done(Numbered{Data: tags}); err != nil {
			return err
		}
	}

	keeper := newKeeper(h.journal.dir, h.journal.budget)
	defer keeper.close()
	var pieces sync.Map // maps the ID of each running task that belongs to a shard to its Piece
	deliver := func(id int64, output []byte) error {
		result := Numbered{ID: id, Data: output}
		if piece, ok := pieces.LoadAndDelete(id); ok {
			// Drop the error. The result is then empty, which makes the leader give the shard to another machine.
			result.Data, result.Kept, _ = keeper.take(ctx, piece.(Piece), output)
		}
		return done(result)
	}

	var running sync.Map // maps the ID of each running task to its taskKey
	ofSetup := h.journal.hash(setup)
	// The child calls this function to deliver its last result and get its next input. If the result for an input is
	// already cached, it is reported from here, and the child never sees that input.
	asking := child.WithAnswerer(ctx, func(ctx context.Context, question []byte) ([]byte, error) {
		output, id, err := cutNumber(question)
		if key, ok := running.LoadAndDelete(id); ok && output != nil {
			h.journal.put(key.(taskKey), output)
		}
		if id != 0 {
			err = deliver(id, output)
		}

		for err == nil {
			select {
			case input := <-inputs:
				if input.Piece.Shard != 0 {
					pieces.Store(input.ID, input.Piece)
				}
				key := taskKey{ofSetup, h.journal.hash(input.Data), TagOf(input.Data)}
				kept := h.journal.get(key)
				if kept == nil {
					running.Store(input.ID, key)
					return withNumber(input.Data, input.ID), nil
				}
				progress.Advance(ctx)
				err = deliver(input.ID, kept)
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
		return nil, err
	})
	_, err := hostTask().Call(asking, h.children, hostRequest{setup, h.threads, h.images})
	return err
}

// Forget drops all cached results, including those of the tasks that are still running.
func (h *Host) Forget() { h.journal.forget() }

// Handler returns the child task that a program must pass to child.Serve if it uses a Host.
func Handler() child.Handler { return hostTask() }

type hostRequest struct {
	Setup   []byte
	Threads int
	Images  int64
}

func hostTask() child.Task[hostRequest, bool] {
	return child.Task[hostRequest, bool]{Name: "encode", Do: func(ctx context.Context, r hostRequest) (bool, error) {
		// The live heap is tiny between two images. Without a ballast, the garbage collector would run after every few
		// images and return their pages to the system.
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

// serve is the loop of one thread in the child process. It sends each result to the parent, and receives the next input
// as the answer.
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
		// Drop the error. The machine that sent a failed task runs it again locally, and sees the error then.
		result.Data, _ = r.Run(ctx, Task{Setup: setup, Input: input.Data})
		progress.Advance(ctx)
	}
}
