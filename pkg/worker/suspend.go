package worker

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// When a job is suspended, every member saves its state before it becomes free. The leader then has one of them upload
// that checkpoint, while it trains its next job.

// suspend ends the generation and saves the state. If the disk fails, rank 0 sends it to the coordinators instead.
func (a *agent) suspend(ctx context.Context, j *assigned) {
	j.stop()
	a.stores.forget(j.id) // the job drops its warnings, so the next failure must raise one again
	if !j.unsaved() {
		return
	}
	ctx = a.reporter.work.watching(ctx)
	defer a.reporter.work.allow(2 * blobstore.ReadTime(j.replica.bytes))() // the last checkpoint may still be syncing
	first := j.first.Swap(false)                                           // nothing is uploaded unasked
	err := errors.Join(j.saver.start(ctx, j.task, j.replica), j.saver.wait(ctx))
	if err == nil && j.saveFailed && first && a.stores != nil {
		var state *checkpoint.State
		if state, err = viewOf(j.task, j.replica); err == nil {
			err = a.stores.send(ctx, j.id, upload{state: state, keep: 1})
		}
	}
	if err != nil {
		a.log.Warn("could not save the state of a suspended job", zap.String("job", j.id), zap.Error(err))
		a.outbox.Note(note(j.id, "could not save the state, so the steps since the last checkpoint will be repeated: "+err.Error()))
	}
}

// unsaved reports whether this worker has a state of j that would be lost with it.
func (j *assigned) unsaved() bool {
	return j.saver != nil && j.replica != nil && j.replica.held && !j.delivered && j.mismatch == nil
}

// vacated answers the release from a suspended job. It follows the report of the checkpoint.
func (a *agent) vacated(r *pb.Release) {
	a.outbox.Fact("", factVacated, &pb.ConnectRequest{Message: &pb.ConnectRequest_Vacated{Vacated: &pb.Vacated{JobId: r.JobId, Generation: r.Generation}}})
}

// handOver queues the upload of the newest checkpoint of a waiting job, or tells the leader that there is none.
func (w *worker) handOver(r *pb.Release) {
	var entry checkpoint.Entry
	w.disk.mu.Lock()
	if j := w.disk.jobs[r.JobId]; j != nil {
		entry = j.newest
	}
	w.disk.mu.Unlock()
	if entry.Path == "" {
		w.outbox.Note(&pb.ConnectRequest{Message: &pb.ConnectRequest_RingBroken{RingBroken: &pb.RingBroken{
			JobId: r.JobId, Generation: r.Generation, Error: "the checkpoint is no longer on the disk of this worker",
		}}})
		return
	}
	w.stores.add(r.JobId, upload{entry: entry, keep: 1})
}
