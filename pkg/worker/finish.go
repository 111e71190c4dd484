package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// storeRetryMax is the maximum backoff between attempts to upload a model.
const storeRetryMax = 10 * time.Second

// finished is the final model of a job, ready to be uploaded.
type finished struct {
	sha256 string
	// store uploads the model, and returns once a quorum of the coordinators has stored it.
	store func(ctx context.Context) error
}

// then adds a second upload after the upload of the model. It returns a copy of f whose store function first stores the
// model and then calls the given function, which may be nil. If only the second upload fails, a retry does not upload
// the model again.
func (f finished) then(next func(context.Context) error) finished {
	if next == nil {
		return f
	}

	durable := false
	return finished{f.sha256, func(ctx context.Context) error {
		if !durable {
			if err := f.store(ctx); err != nil {
				return err
			}
			durable = true
		}
		return next(ctx)
	}}
}

// finish completes a job after its last step. Every rank saves a last checkpoint if that is worthwhile, writes the
// model file, and checks that all ranks produced the same model. The reporting rank then uploads the model and reports
// that the job is done. Meanwhile, the checkpoint is hashed and synced in the background.
func (g *generation) finish(ctx, softStop context.Context) error {
	g.skipsCheckpoint = !g.lastCheckpointPays()
	begin := g.checkpoint
	if g.modelGoesFirst() {
		begin = g.compareReplicas
	}
	if err := begin(ctx); err != nil {
		return err
	}
	storeOptimizer := g.optimizerStore()
	c, model, err := g.agreedModel(ctx)
	// If the last checkpoint was postponed in favor of the model, save it now in two cases: after an error, and on the
	// ranks that do not have to upload the model. Never save it after a mismatch between the ranks, because the state
	// may be corrupt.
	if _, suspect := errors.AsType[*mismatchError](err); !suspect && (err != nil || !g.reportsProgress && !g.skipsCheckpoint) {
		err = cmp.Or(err, g.savePostponed(ctx))
	}
	if err != nil {
		return err
	}
	if g.reportsProgress {
		if err := g.deliver(ctx, softStop, model.then(storeOptimizer)); err != nil {
			return err
		}
	}
	if err := g.synced(ctx); err != nil {
		return err
	}
	if g.reportsProgress {
		g.outbox.Fact(g.task.job, factDone, &pb.ConnectRequest{Message: &pb.ConnectRequest_JobDone{JobDone: &pb.JobDone{
			JobId: g.task.job, Generation: g.assignment.Generation, WeightsSha256: model.sha256,
			History: g.results(c), Stopped: g.replica.stopped,
		}}})
	}
	g.log.Info("job done", zap.String("weights_sha256", model.sha256))
	g.finished = true
	return nil
}

// lastCheckpointPays reports whether to save a checkpoint after the last step, when only the model file remains to be
// written.
//
// A job that schedules its checkpoints by elapsed time treats the end of the last epoch like the end of any other, and
// saves a checkpoint only if one is due. However, the checkpoint is always saved if it is small, if the job pauses for
// its client's callbacks, or if the client has asked for the optimizer's state.
func (g *generation) lastCheckpointPays() bool {
	if !g.savesByTime() || g.replica.bytes <= smallState || g.task.savesLast || g.assignment.WithOptimizer || g.assignment.Supervised {
		return true
	}
	return checkpointDue(g.saver.unsaved, 0, g.saver.expectedPause(g.replica), true)
}

// modelGoesFirst reports whether the job's last checkpoint is postponed until the model file has been written and
// hashed. That is done if the checkpoint will be skipped anyway, or if the model is much quicker to write than the
// checkpoint.
//
// One rank then uploads the model while the other ranks save the checkpoint, unless it is skipped. Once the model is
// stored, the checkpoint is no longer needed. After an error, all ranks save the checkpoint.
func (g *generation) modelGoesFirst() bool {
	// Predicting the held-out records may take a long time. A job that has to do so therefore saves its checkpoint
	// first, unless the checkpoint is skipped.
	predicts := g.task.jobEnd != nil || g.task.study != nil || g.task.temperature != nil
	return g.skipsCheckpoint || len(g.members) > 1 && !predicts && g.replica.bytes > max(smallState, 3*g.task.modelBytes/2)
}

// savePostponed saves the job's last checkpoint if it was postponed so that the model file could be written first (see
// modelGoesFirst).
func (g *generation) savePostponed(ctx context.Context) error {
	if !g.modelGoesFirst() {
		return nil
	}
	if err := g.synced(ctx); err != nil {
		return err
	}
	return g.saver.start(ctx, g.task, g.replica)
}

// agreedModel runs the final evaluations, writes the model file, and checks that the model is identical on all ranks.
func (g *generation) agreedModel(ctx context.Context) (c *conclusion, model finished, err error) {
	if c, err = g.conclude(ctx); err == nil {
		model, err = g.saveModel(c)
	}
	if err == nil {
		err = g.compare(ctx, uint64(crc32.ChecksumIEEE([]byte(model.sha256))))
	}
	return c, model, err
}

// saveModel writes the model to this worker's disk.
func (g *generation) saveModel(c *conclusion) (model finished, err error) {
	// Extend the watchdog's timeout. Writing the model, hashing it and comparing it with the pretrained weights do not
	// report progress.
	defer g.reporter.work.allow(blobstore.ReadTime(3 * g.task.modelBytes))()
	err = g.onModel(cmp.Or(c.HeldOut, &heldout.Result{}).Temperature, func() (err error) {
		model, err = g.task.saveModel(g.replica, c.HeldOut)
		return err
	})
	return model, err
}

// deliver uploads the finished model to the coordinators. Giving up would discard the whole training run, so deliver
// retries until it is cancelled, and shows a warning on the job meanwhile.
func (g *generation) deliver(ctx, softStop context.Context, model finished) error {
	defer g.reporter.work.allow(forever)() // Disable the watchdog's timeout, because uploads have their own deadlines.
	problem := session.NewWarning("storing the model", g.outbox)
	first, lastWarned := time.Now(), time.Now()
	save := sync.OnceValue(func() error { return g.savePostponed(ctx) })
	for pause := time.Second; ; pause = min(2*pause, storeRetryMax) {
		began := time.Now()
		err := model.store(ctx)
		if err == nil {
			problem.Withdraw(g.task.job)
			return nil
		}
		if softStop.Err() == nil {
			g.log.Warn("could not store the model", zap.Error(err), zap.Duration("after", time.Since(began)))
			text := fmt.Sprintf("training has ended, but the model cannot be stored yet; the workers keep it and try again: %v", err)
			// Update the warning about the failing upload from time to time, because the cause of the failure may
			// change, and so may the advice on which files to delete. The interval doubles, so that the updates do not
			// flood the job's log.
			problem.Raise(g.task.job, text)
			if time.Since(lastWarned) > min(lastWarned.Sub(first)+time.Second, time.Hour) {
				lastWarned = time.Now()
				problem.Tell(g.task.job, text)
			}
		}
		// The upload may keep failing, so protect the training result with a checkpoint.
		if err := save(); err != nil {
			return err
		}
		if ctxtime.Sleep(softStop, pause) != nil {
			return context.Cause(softStop)
		}
	}
}
