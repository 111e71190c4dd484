package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// How a job outlives its workers: rank 0 has its checkpoints replicated, and so does every worker
// that stops. If no member has a state, rank 0 fetches the durable checkpoint, and the others wait
// in the ring and then copy the state from it.

// restoreDurable gives the replica the job's durable checkpoint if no member has a state.
func (a *agent) restoreDurable(ctx context.Context, j *assigned, want *pb.Assignment) error {
	k := want.GetCheckpoint()
	floor := positionOf(k.GetCursor())
	if !want.GetRestore() || !j.first.Load() || !k.GetStored() && !k.GetCopied() || j.replica.held && j.replica.at.compare(floor) >= 0 {
		return nil
	}
	a.reporter.prepare(j.id, want.Generation)
	defer a.reporter.prepare("", want.Generation)
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	state, err := a.restore(ctx, j.id, k)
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
	a.outbox.Note(note(j.id, "continues from the copy of the checkpoint at "+j.replica.at.String()))
	return nil
}

// keep saves a checkpoint and, on rank 0, has it replicated: from memory if the disk fails.
func (a *agent) keep(j *assigned, t *task, s *checkpoint.State) (checkpoint.Entry, error) {
	entry, err := a.save(t, s)
	if !j.first.Load() {
		return entry, err
	}
	u := upload{entry: entry, keep: max(t.checkpointKeep, 1)}
	if err == nil {
		a.copies.add(j.id, u)
	}
	switch {
	case t.span.over(position{Epoch: s.Cursor.Epoch}): // the model follows at once
	case err == nil:
		a.stores.add(j.id, u)
	case a.stores.idle():
		u.state = new(*s)
		s.Tensors = nil // the upload owns them now
		a.stores.add(j.id, u)
	}
	return entry, err
}

// handOver queues the state of a worker that stops. The replica must not change any more.
func (a *agent) handOver(j *assigned) error {
	state, err := j.replica.view(j.task)
	if err == nil {
		a.stores.add(j.id, upload{state: state, keep: 1})
	}
	return err
}

// restore fetches a durable checkpoint.
func (w *worker) restore(ctx context.Context, job string, k *pb.Checkpoint) (state *checkpoint.State, err error) {
	if k.GetStored() {
		err = w.load(ctx, blobstore.File{SHA256: k.GetSha256(), Size: k.GetBytes()}, func(r io.Reader) (err error) {
			state, err = checkpoint.Decode(r)
			return err
		})
		return state, err
	}
	dir := filepath.Join(w.disk.root, "copied", job)
	path, err := w.bucket.fetch(ctx, job, dir)
	if err != nil {
		return nil, err
	}
	state, err = checkpoint.Load(path)
	return state, errors.Join(err, os.RemoveAll(dir))
}

// remove deletes the checkpoints and the model of a job, and their copies, and reports no more of them.
func (w *worker) remove(job string) {
	w.stores.cancel(job)
	w.disk.remove(job)
	w.outbox.Forget(job)
	if _, err := w.disk.modelPath(job); err == nil { // no name that leads elsewhere
		w.copies.add(job, upload{})
	}
}
