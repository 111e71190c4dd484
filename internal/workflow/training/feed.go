package training

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// awaitFunc watches a job until it ends, and returns its last state.
type awaitFunc func(context.Context) (*pb.Job, error)

// feeding wraps a function that watches a job, so that t.Feeder uploads batches for as long as the function runs. It
// returns the function unchanged if the job's batches are not streamed from this client.
func (t *Training) feeding(c *runner.Conn, id string, spec *job.Spec, await awaitFunc) awaitFunc {
	if spec.FeedSteps == 0 {
		return await
	}

	return func(ctx context.Context) (*pb.Job, error) {
		j, err := await.with(ctx, "the loader of job "+id, func(ctx context.Context) error { return t.Feeder.Run(ctx, c, id, spec) })
		if errors.Is(err, client.ErrUnreachable) && c.Attaches() && t.Supervisor == nil {
			return j, usererr.Hint(err, "once the cluster is back, repeating "+t.On.SameCall()+" attaches to "+id+" and continues to send it batches")
		}
		return j, err
	}
}

// with watches the job, and concurrently runs a helper function that, for example, uploads batches or runs callbacks.
// If the helper fails, the watch is cancelled with the cause errCallback. If the helper stops because another client
// has taken over the job, the watch continues.
func (await awaitFunc) with(ctx context.Context, name string, serve func(context.Context) error) (*pb.Job, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	failure := make(chan error, 1)
	go func() {
		defer close(failure)
		err := serve(ctx)
		if ctx.Err() == nil && !errors.Is(err, client.ErrReplaced) {
			failure <- err
			cancel(errCallback)
		}
	}()

	j, err := await(ctx)
	cancel(nil)
	if err := <-failure; err != nil {
		return j, fmt.Errorf("%s: %w", name, err)
	}
	return j, err
}
