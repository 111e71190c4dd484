package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// This file lets a job survive the loss of all its workers. Rank 0 uploads its checkpoints to the coordinators, and so
// does every worker that shuts down. If no member of a new ring has a training state, rank 0 downloads the uploaded
// checkpoint. The other ranks wait in the ring, and then copy the state from rank 0.

// fitReplica creates or resizes the job's trainer so that it can compute the given lanes (slices of the global batch).
// widest is the largest set of lanes that the trainer must handle, including the lanes of other ranks that it
// recomputes for verification.
//
// A training state that is already in memory is kept. Otherwise fitReplica loads this worker's newest checkpoint, if it
// has one.
func (a *agent) fitReplica(j *assigned, lanes, widest []int, log *zap.Logger) error {
	// A trainer that has lost its state and has freed its initial weights cannot start over, so replace it.
	if r := j.replica; r != nil && !r.held && r.spent {
		a.discard(j)
	}
	// Extend the watchdog's timeout, because reading and hashing the weights do not report progress.
	defer a.reporter.work.allow(blobstore.ReadTime(2 * j.task.modelBytes))()
	r := cmp.Or(j.replica, &replica{edition: j.task.edition, threads: a.threads, progress: a.reporter.work.advance})
	if !slices.Equal(r.lanes, lanes) || r.width != len(widest) {
		l, err := j.task.newLearner(widest, r.learner)
		if err != nil {
			if !errors.As(err, new(*localError)) {
				a.discard(j)
			}
			return fmt.Errorf("cannot set up training for this worker's slices of the batch (lanes %v): %w", lanes, err)
		}
		if r.learner == nil {
			r.bytes = disk.BytesOf(tensorsOf(l.Checkpoint()))
		}
		r.lanes, r.width, r.learner = lanes, len(widest), l
	}
	j.replica = r
	if r.held {
		return nil
	}
	state, err := a.newest(j.id, r.decoder(j.task))
	if err == nil && state != nil {
		err = r.restore(j.task, state)
	}
	if err != nil {
		// This is not fatal: the worker continues without a state, like a worker that is new to the job.
		log.Warn("cannot use the checkpoints on disk", zap.Error(err))
	}
	return nil
}

// discard frees the trainer and the training state of job j.
func (a *agent) discard(j *assigned) {
	j.replica = nil
	a.memory.release()
}

// restoreDurable loads the job's checkpoint from the coordinators or from S3. Only rank 0 does this, and only if the
// leader has found that no worker in the ring has a training state.
func (a *agent) restoreDurable(ctx context.Context, j *assigned, want *pb.Assignment) error {
	k := want.GetCheckpoint()
	floor := positionOf(k.GetCursor())
	if !want.GetRestore() || !j.first.Load() || !k.GetStored() && !k.GetCopied() || j.replica.held && j.replica.at.compare(floor) >= 0 {
		return nil
	}
	defer a.reporter.work.allow(fetchGrace)()
	ctx, cancel := progress.WithStallTimeout(ctx, readyTimeout)
	defer cancel()
	state, err := a.restore(ctx, j.id, k, j.replica.decoder(j.task))
	switch {
	// Report a broken ring rather than fail the job. The coordinators will either repair their copies of the checkpoint
	// or discard it.
	case err != nil && k.GetStored():
		return &brokenError{err: fmt.Errorf("cannot fetch the checkpoint at %s: %w", floor, err)}
	case err == nil:
		err = j.replica.restore(j.task, state)
	}
	if err != nil {
		return local("cannot load the copy of the checkpoint at %s: %w", floor, err)
	}
	a.log.Info("checkpoint fetched", zap.String("job", j.id), zap.Stringer("at", j.replica.at))
	a.outbox.Note(session.Note(j.id, "continues from the copy of the checkpoint at "+j.replica.at.String()))
	return nil
}

// keep writes a checkpoint to disk and, on rank 0, queues it for upload. If the write fails, a copy in memory is
// uploaded instead, provided that there is enough memory for it.
func (a *agent) keep(j *assigned, t *task, s *checkpoint.State, written func()) (checkpoint.Entry, error) {
	// Training normally resumes before the file is synced to disk. However, some file systems report errors only during
	// the sync. By then training has changed the state, so it can no longer be uploaded from memory instead. If the
	// previous checkpoint failed, training therefore waits for the sync too.
	released := false
	entry, err := a.save(j.id, t.checkpointKeep, s, func() {
		released = !j.saveFailed
		if released {
			written()
		}
	})
	j.saveFailed = err != nil
	a.replicate(j, t, s.Cursor, entry, func() *checkpoint.State {
		if released || !a.memory.spare(disk.BytesOf(s.Tensors)) {
			return nil
		}
		return clone(s, 1)
	})
	return entry, err
}

// replicate queues the checkpoint that was just saved for upload. It does nothing except on rank 0.
//
// If the checkpoint could not be written to disk, replicate calls the inMemory callback to get a copy of the state, and
// uploads that copy instead. If the callback returns nil, nothing is uploaded.
func (a *agent) replicate(j *assigned, t *task, at checkpoint.Cursor, entry checkpoint.Entry, inMemory func() *checkpoint.State) {
	if !j.first.Load() {
		return
	}
	u := disk.Upload{Entry: entry, Keep: max(t.checkpointKeep, 1)}
	if !j.saveFailed {
		a.copies.Add(j.id, u)
	}

	switch {
	// Do not upload the final checkpoint to the coordinators, because the model is about to be uploaded.
	case t.span.over(position{Epoch: at.Epoch}):
	case !j.saveFailed:
		a.stores.Add(j.id, u)
	case a.stores.Idle():
		u.State = inMemory()
		if u.State != nil {
			a.stores.Add(j.id, u)
		}
	}
}

// handOver queues the in-memory training state for upload when the worker shuts down. The state must not change
// afterwards.
func (a *agent) handOver(j *assigned) error {
	state, err := j.replica.view(j.task)
	if err == nil {
		a.stores.Add(j.id, disk.Upload{State: state, Keep: 1})
	}
	return err
}
