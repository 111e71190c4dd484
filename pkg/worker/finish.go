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

// storeRetryMax is the longest pause between two attempts to store a model.
const storeRetryMax = 10 * time.Second

// finished is the model of a job whose training has ended.
type finished struct {
	sha256 string
	// store returns once the model is durable.
	store func(ctx context.Context) error
}

// then returns a model whose store also calls next, once the model is durable. next may be nil.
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

// finish saves the last checkpoint if that pays, and the model, and checks that all ranks have the same. One rank
// then makes the model durable, and reports that the job is done. The checkpoint is hashed and synced meanwhile.
func (g *generation) finish(ctx, softStop context.Context) error {
	g.skipsCheckpoint = !g.lastCheckpointPays()
	begin := g.checkpoint
	if g.modelGoesFirst() {
		begin = g.compareReplicas
	}
	if err := begin(ctx); err != nil {
		return err
	}
	if err := g.handOver(softStop); err != nil {
		return cmp.Or(err, g.savePostponed(ctx))
	}
	storeOptimizer := g.optimizerStore()
	c, model, err := g.agreedModel(ctx)
	if _, suspect := errors.AsType[*mismatchError](err); !suspect && (err != nil || !g.speaks && !g.skipsCheckpoint) {
		err = cmp.Or(err, g.savePostponed(ctx))
	}
	if err != nil {
		return err
	}
	if g.speaks {
		if err := g.deliver(ctx, softStop, model.then(storeOptimizer)); err != nil {
			return err
		}
	}
	if err := g.synced(ctx); err != nil {
		return err
	}
	if g.speaks {
		g.outbox.Fact(g.task.job, factDone, &pb.ConnectRequest{Message: &pb.ConnectRequest_JobDone{JobDone: &pb.JobDone{
			JobId: g.task.job, Generation: g.assignment.Generation, WeightsSha256: model.sha256,
			History: g.results(c), Stopped: g.replica.stopped,
		}}})
	}
	g.log.Info("job done", zap.String("weights_sha256", model.sha256))
	g.finished = true
	return nil
}

// lastCheckpointPays reports whether the state is saved although only the model is left to make. A job that saves by
// time risks as much work here as at the end of any epoch, unless its client has yet to collect the optimizer's state.
func (g *generation) lastCheckpointPays() bool {
	if !g.savesByTime() || g.savesEveryEpoch() || g.task.savesLast || g.assignment.WithOptimizer || g.assignment.Supervised {
		return true
	}
	return checkpointDue(g.saver.unsaved, 0, g.saver.expectedPause(g.replica), true)
}

// modelGoesFirst reports whether the last checkpoint waits for the model's hash, because that is much sooner done. Unless it is
// skipped, the other ranks then save it while the speaker stores the model, after which nobody needs it. After an error all save it.
func (g *generation) modelGoesFirst() bool {
	predicts := g.task.jobEnd != nil || g.task.study != nil || g.task.temperature != nil // which may take long
	return g.skipsCheckpoint || len(g.members) > 1 && !predicts && g.replica.bytes > max(smallState, 3*g.task.modelBytes/2)
}

// savePostponed saves the last checkpoint if the model went first.
func (g *generation) savePostponed(ctx context.Context) error {
	if !g.modelGoesFirst() {
		return nil
	}
	if err := g.synced(ctx); err != nil {
		return err
	}
	return g.saver.start(ctx, g.task, g.replica)
}

// agreedModel concludes the job, saves its model, and checks that all ranks have the same.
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
	defer g.reporter.work.allow(blobstore.ReadTime(3 * g.task.modelBytes))() // writing, hashing and comparing with the base show no progress
	err = g.onModel(cmp.Or(c.HeldOut, &heldout.Result{}).Temperature, func() (err error) {
		model, err = g.task.saveModel(g.replica, c.HeldOut)
		return err
	})
	return model, err
}

// deliver stores the model. It tries until the generation ends, with a warning on the job, because
// giving up would discard finished training.
func (g *generation) deliver(ctx, softStop context.Context, model finished) error {
	defer g.reporter.work.allow(forever)() // an upload has its own deadlines
	problem := session.NewWarning("storing the model", g.outbox)
	first, told := time.Now(), time.Now()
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
			// The cause may change, and so may what users should delete. The pauses double, to spare the job's log.
			if problem.Raise(g.task.job, text); time.Since(told) > min(told.Sub(first)+time.Second, time.Hour) {
				told = time.Now()
				problem.Tell(g.task.job, text)
			}
		}
		if err := save(); err != nil {
			return err
		}
		if ctxtime.Sleep(softStop, pause) != nil {
			return context.Cause(softStop)
		}
	}
}
