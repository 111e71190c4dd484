package worker

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// When a job is suspended, every member saves its state before it becomes free. The leader then has one of them upload
// that checkpoint, while it trains its next job.

// suspend ends the generation and saves the state. If the disk fails, rank 0 sends it to the coordinators instead.
func (a *agent) suspend(ctx context.Context, j *assigned) {
	j.stop()
	a.stores.Forget(j.id) // the job drops its warnings, so the next failure must raise one again
	if !j.unsaved() {
		return
	}
	ctx = a.reporter.work.watching(ctx)
	defer a.reporter.work.allow(2 * blobstore.ReadTime(j.replica.bytes))() // the last checkpoint may still be syncing
	first := j.first.Swap(false)                                           // nothing is uploaded unasked
	err := j.saveLast(ctx)
	if err == nil && j.saveFailed && first && a.stores != nil {
		var state *checkpoint.State
		if state, err = viewOf(j.task, j.replica); err == nil {
			err = a.stores.Send(ctx, j.id, disk.Upload{State: state, Keep: 1})
		}
	}
	if err != nil {
		a.log.Warn("could not save the state of a suspended job", zap.String("job", j.id), zap.Error(err))
		a.outbox.Note(session.Note(j.id, "could not save the state, so the steps since the last checkpoint will be repeated: "+err.Error()))
	}
}

// saveLast saves the state of a job that this worker leaves, and waits until it is on the disk.
func (j *assigned) saveLast(ctx context.Context) error {
	j.leaving = true
	return errors.Join(j.saver.start(ctx, j.task, j.replica), j.saver.Wait(ctx))
}

// unsaved reports whether this worker has a state of j that would be lost with it.
func (j *assigned) unsaved() bool {
	return j.saver != nil && j.replica != nil && j.replica.held && !j.delivered && j.mismatch == nil
}

// vacated answers the release from a suspended job. It follows the report of the checkpoint.
func (a *agent) vacated(r *pb.Release) {
	a.outbox.Fact("", factVacated, &pb.ConnectRequest{Message: &pb.ConnectRequest_Vacated{Vacated: &pb.Vacated{JobId: r.JobId, Generation: r.Generation}}})
}
