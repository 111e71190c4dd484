package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// How a job outlives its workers: rank 0 has its checkpoints replicated, and so does every worker
// that stops. If no member has a state, rank 0 fetches the durable checkpoint, and the others wait
// in the ring and then copy the state from it.

// fitReplica gives j a replica for the lanes of a generation. Its state stays in memory
// or, if there is none, comes from this worker's newest checkpoint.
func (a *agent) fitReplica(j *assigned, lanes, widest []int, log *zap.Logger) error {
	if r := j.replica; r != nil && !r.held && r.spent {
		a.discard(j)
	}
	defer a.reporter.work.allow(blobstore.ReadTime(2 * j.task.modelBytes))() // reading and hashing weights show no progress
	r := cmp.Or(j.replica, &replica{edition: j.task.edition, threads: a.threads, progress: a.reporter.work.advance})
	if !slices.Equal(r.lanes, lanes) || r.width != len(widest) {
		l, err := j.task.newLearner(widest, r.learner)
		if err != nil {
			if !errors.As(err, new(*localError)) {
				a.discard(j)
			}
			return fmt.Errorf("make a trainer for lanes %v: %w", lanes, err)
		}
		if r.learner == nil {
			r.bytes = disk.BytesOf(tensorsOf(l.Checkpoint()))
		}
		r.lanes, r.width, r.learner = lanes, len(widest), l
	}
	if j.replica = r; r.held {
		return nil
	}
	state, err := a.newest(j.id, r.decoder(j.task))
	if err == nil && state != nil {
		err = r.restore(j.task, state)
	}
	if err != nil {
		// Without a checkpoint this worker is like a new one.
		log.Warn("cannot use the checkpoints on disk", zap.Error(err))
	}
	return nil
}

// discard frees the replica of j.
func (a *agent) discard(j *assigned) {
	j.replica = nil
	a.memory.release()
}

// restoreDurable gives the replica the job's durable checkpoint if no member has a state.
func (a *agent) restoreDurable(ctx context.Context, j *assigned, want *pb.Assignment) error {
	k := want.GetCheckpoint()
	floor := positionOf(k.GetCursor())
	if !want.GetRestore() || !j.first.Load() || !k.GetStored() && !k.GetCopied() || j.replica.held && j.replica.at.compare(floor) >= 0 {
		return nil
	}
	defer a.reporter.work.allow(quietFetch)()
	ctx, cancel := progress.WithStallTimeout(ctx, readyTimeout)
	defer cancel()
	state, err := a.restore(ctx, j.id, k, j.replica.decoder(j.task))
	switch {
	case err != nil && k.GetStored(): // the coordinators repair their copies, or give the checkpoint up
		return &brokenError{err: fmt.Errorf("fetch the checkpoint at %s: %w", floor, err)}
	case err == nil:
		err = j.replica.restore(j.task, state)
	}
	if err != nil {
		return local("the copy of the checkpoint at %s: %w", floor, err)
	}
	a.log.Info("checkpoint fetched", zap.String("job", j.id), zap.Stringer("at", j.replica.at))
	a.outbox.Note(session.Note(j.id, "continues from the copy of the checkpoint at "+j.replica.at.String()))
	return nil
}

// keep saves a checkpoint and, on rank 0, has it replicated. If the disk
// fails, a copy in memory is replicated instead, provided that there is room for one.
func (a *agent) keep(j *assigned, t *task, s *checkpoint.State, written func()) (checkpoint.Entry, error) {
	// Some file systems fail only when they sync. So after a failure training waits for that too.
	released := false
	entry, err := a.save(j.id, t.checkpointKeep, s, func() {
		if released = !j.saveFailed; released {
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

// replicate has rank 0 upload the last checkpoint. If the disk has failed, it uploads the result of inMemory, unless that is nil.
func (a *agent) replicate(j *assigned, t *task, at checkpoint.Cursor, entry checkpoint.Entry, inMemory func() *checkpoint.State) {
	if !j.first.Load() {
		return
	}
	u := disk.Upload{Entry: entry, Keep: max(t.checkpointKeep, 1)}
	if !j.saveFailed {
		a.copies.Add(j.id, u)
	}

	switch {
	case t.span.over(position{Epoch: at.Epoch}): // the model follows at once
	case !j.saveFailed:
		a.stores.Add(j.id, u)
	case a.stores.Idle():
		if u.State = inMemory(); u.State != nil {
			a.stores.Add(j.id, u)
		}
	}
}

// handOver queues the state of a worker that stops. The replica must not change any more.
func (a *agent) handOver(j *assigned) error {
	state, err := j.replica.view(j.task)
	if err == nil {
		a.stores.Add(j.id, disk.Upload{State: state, Keep: 1})
	}
	return err
}
