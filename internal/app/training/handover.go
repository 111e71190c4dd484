package training

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// deliver ends the call of a job whose model is written. Without the optimizer's state, the model is still
// delivered, and the call stays open. interrupt and ctx are as in follow.
func (t *Training) deliver(interrupt, ctx context.Context, c *runner.Conn, j *pb.Job) error {
	if err := t.downloadOptimizer(ctx, c, j); err != nil {
		if interrupt.Err() != nil {
			return err
		}
		if j.GetReplaced() { // its successor may have collected the state
			return nil
		}
		if c.Attaches() {
			err = fmt.Errorf("%w; %s, from the same start weights, tries again without training", err, t.On.SameCall())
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

// downloadOptimizer writes the state that the coordinators keep for a succeeded job to OptimizerFile.
func (t *Training) downloadOptimizer(ctx context.Context, c *runner.Conn, j *pb.Job) error {
	if t.OptimizerFile == "" || j.GetOptimizerSha256() == "" || t.Supervisor.sawEnd(j) {
		return nil
	}
	return atomicfile.WriteUnsynced(t.OptimizerFile, func(w io.Writer) error { return c.DownloadOptimizer(ctx, j.Id, w) })
}

// receiveOptimizer is for clusters with a machine of release 0.8, which keep no such state.
// It writes the state that a job offers at its end to OptimizerFile, unless end is called first.
// A failure leaves no file, and does not harm the job. Clusters of release 0.7 offer nothing.
func (t *Training) receiveOptimizer(ctx context.Context, c *runner.Conn, id string) (end func()) {
	if t.OptimizerFile == "" || t.Supervisor != nil {
		return func() {}
	}

	ctx, cancel := context.WithCancel(ctx)
	var receiving sync.WaitGroup
	receiving.Go(func() {
		complete := false
		_ = c.Supervise(ctx, id, t.OptimizerFile, func(context.Context, *pb.EpochResult) (bool, error) {
			complete = true
			return false, nil
		})
		if !complete {
			_ = os.Remove(t.OptimizerFile) // it may not exist
		}
	})

	return func() {
		cancel()
		receiving.Wait()
	}
}
