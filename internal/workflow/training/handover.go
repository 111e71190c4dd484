package training

import (
	"context"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// deliver finishes a job whose model has been written. It downloads the optimizer state, if requested, and marks the
// job's result as collected.
//
// If the optimizer state cannot be downloaded, deliver only warns, and leaves the result uncollected so that a repeated
// command can try again.
//
// The first context is cancelled only by the caller, for example on Ctrl-C. The second is also cancelled if the cluster
// fails.
func (t *Training) deliver(interrupt, ctx context.Context, c *runner.Conn, j *pb.Job) error {
	if err := t.downloadOptimizer(ctx, c, j); err != nil {
		if interrupt.Err() != nil {
			return err
		}
		if j.GetReplaced() { // Another client has taken over the job, and may already have collected the optimizer state.
			return nil
		}
		if c.Attaches() {
			err = fmt.Errorf("%w; to try again without retraining, repeat %s with the same initial weights", err, t.On.SameCall())
		}
		display.Warn(t.On.Log, fmt.Sprint("lockstep: warning: could not download the optimizer's state: ", err))
		return nil
	}

	if t.Confirm != nil && c.Attaches() {
		if err := t.Confirm(ctx, t.result(j)); err != nil {
			return err
		}
	}
	c.Delivered(ctx, j.GetId())
	return nil
}

// downloadOptimizer downloads the final optimizer state of a successful job from the coordinators to OptimizerFile.
func (t *Training) downloadOptimizer(ctx context.Context, c *runner.Conn, j *pb.Job) error {
	if t.OptimizerFile == "" || j.GetOptimizerSha256() == "" || t.Supervisor.sawEnd(j) {
		return nil
	}
	return atomicfile.WriteUnsynced(t.OptimizerFile, func(w io.Writer) error { return c.DownloadOptimizer(ctx, j.Id, w) })
}
