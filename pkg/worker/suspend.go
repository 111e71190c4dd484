package worker

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// When a job is suspended, each of its workers saves a checkpoint before it becomes free. The leader then asks one of
// the workers to upload that checkpoint, which the worker does while it trains its next job. The workers of a
// cancelled job save a checkpoint too, but rank 0 uploads it without being asked.

// suspend stops training and saves a checkpoint. If rank 0 cannot write the checkpoint to disk, it uploads the state to
// the coordinators directly from memory. The argument ended is true if the job was cancelled.
func (a *agent) suspend(ctx context.Context, j *assigned, ended bool) {
	j.stop()
	// The coordinator drops a suspended job's warnings. Forget the upload warning here too, so that the next failure
	// raises it again.
	a.stores.Forget(j.id)
	// A job that is cancelled before its first step has no training to keep.
	if !j.unsaved() || ended && j.replica.at == (position{}) {
		return
	}
	ctx = a.reporter.work.watching(ctx)
	// Extend the watchdog's timeout for two checkpoints, because the previous one may still be syncing.
	defer a.reporter.work.allow(2 * blobstore.ReadTime(j.replica.bytes))()
	first := j.first.Load()
	if !ended {
		// Disable the automatic upload on rank 0. The leader will choose which worker uploads this checkpoint.
		j.first.Store(false)
	}
	err := j.saveLast(ctx)
	if err == nil && j.saveFailed && first && a.stores != nil {
		var state *checkpoint.State
		if state, err = viewOf(j.task, j.replica); err == nil {
			err = a.stores.Send(ctx, j.id, disk.Upload{State: state, Keep: 1})
		}
	}
	if err != nil {
		a.log.Warn("could not save the state of a suspended or cancelled job", zap.String("job", j.id), zap.Error(err))
		a.outbox.Note(session.Note(j.id, "could not save the state, so the steps since the last checkpoint will be repeated: "+err.Error()))
	}
}

// saveLast saves a checkpoint of a job that this worker is leaving, and waits until it has been synced to disk.
func (j *assigned) saveLast(ctx context.Context) error {
	j.leaving = true
	return errors.Join(j.saver.start(ctx, j.task, j.replica), j.saver.Wait(ctx))
}

// unsaved reports whether this worker has a valid training state of job j in memory that it should save before leaving
// the job.
func (j *assigned) unsaved() bool {
	return j.saver != nil && j.replica != nil && j.replica.held && !j.delivered && j.mismatch == nil
}

// vacated notifies the leader that this worker has left a suspended job. The message is queued after the report of the
// job's last checkpoint.
func (a *agent) vacated(r *pb.Release) {
	a.outbox.Fact("", factVacated, &pb.ConnectRequest{Message: &pb.ConnectRequest_Vacated{Vacated: &pb.Vacated{JobId: r.JobId, Generation: r.Generation}}})
}
