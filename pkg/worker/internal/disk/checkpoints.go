package disk

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Newest returns the newest intact checkpoint of a job, or else the seed, or nil if there is neither.
func (d *outputs) Newest(job string, decode checkpoint.Decoder) (*checkpoint.State, error) {
	state, _, skipped, err := checkpoint.LatestWith(d.checkpoints(), job, decode)
	d.warn(job, skipped)
	if state == nil && err == nil && d.conf.ContinueFrom != "" {
		return checkpoint.LoadWith(d.conf.ContinueFrom, decode)
	}
	return state, err
}

func (d *outputs) warn(job string, skipped []checkpoint.Skipped) {
	for _, s := range skipped {
		d.conf.Log.Warn("checkpoint skipped", zap.String("job", job), zap.String("path", s.Path), zap.Error(s.Reason))
	}
}

// Save writes a checkpoint, and removes all but the newest keep of the job. It calls written as checkpoint.SaveLive does.
func (d *outputs) Save(job string, keep int, s *checkpoint.State, written func()) (checkpoint.Entry, error) {
	began := time.Now()
	if d.conf.CheckpointDir == "" {
		d.budget.MakeRoom(BytesOf(s.Tensors))
	}
	entry, err := checkpoint.Entry{}, d.conf.Faults.NoSpace()
	if err == nil {
		entry, err = checkpoint.SaveLive(d.checkpoints(), job, d.slowed(s), written)
	}
	d.saved(job, entry, err, time.Since(began))
	if err != nil {
		return entry, err
	}
	if err := checkpoint.Prune(d.checkpoints(), job, keep); err != nil {
		d.conf.Log.Warn("could not remove old checkpoints", zap.String("job", job), zap.Error(err))
	}
	return entry, nil
}

// slowed returns a state whose every piece takes the time of a simulated disk.
func (d *outputs) slowed(s *checkpoint.State) *checkpoint.State {
	if d.conf.Faults.Disk == nil || s.Progress == nil {
		return s
	}
	slow := *s
	slow.Progress = func() {
		d.conf.Faults.Write()
		s.Progress()
	}
	return &slow
}

// saved records the result of a save.
func (d *outputs) saved(job string, entry checkpoint.Entry, err error, took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.saves.Took += took
	if err != nil {
		d.saves.Failed++
		return
	}
	d.saves.Saved++
	d.saves.Bytes += entry.Bytes
	j := d.jobLocked(job)
	j.newest, j.durable = entry, false
}

// Saves returns what this process has saved.
func (d *outputs) Saves() Saves {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.saves
}

// Restore fetches a durable checkpoint.
func (d *Disk) Restore(ctx context.Context, job string, k *pb.Checkpoint, decode checkpoint.Decoder) (state *checkpoint.State, err error) {
	if k.GetStored() {
		err = d.coordinators.load(ctx, blobstore.File{SHA256: k.GetSha256(), Size: k.GetBytes()}, func(r io.Reader) (err error) {
			state, err = decode(r)
			return err
		})
		return state, err
	}
	dir := filepath.Join(d.path("copied"), job)
	d.budget.MakeRoom(k.GetBytes())
	path, err := d.bucket.fetch(ctx, job, dir)
	if err != nil {
		return nil, err
	}
	state, err = checkpoint.LoadWith(path, decode)
	return state, errors.Join(err, os.RemoveAll(dir))
}

// entryOf returns the newest checkpoint of a job, without a path if there is none.
func (d *outputs) entryOf(job string) checkpoint.Entry {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dropDeletedLocked()
	return cmp.Or(d.jobs[job], &jobFiles{}).newest
}

// dropDeletedLocked forgets the checkpoints that somebody else has deleted.
func (d *outputs) dropDeletedLocked() {
	for job, j := range d.jobs {
		if gone(j.newest.Path) {
			j.newest = checkpoint.Entry{}
			d.conf.Outbox.Forget(job, factSaved)
		}
	}
}

// HandOver queues the upload of the newest checkpoint of a waiting job, or tells the leader that there is none.
func (d *outputs) HandOver(r *pb.Release) {
	entry := d.entryOf(r.JobId)
	if entry.Path == "" {
		d.conf.Outbox.Note(&pb.ConnectRequest{Message: &pb.ConnectRequest_RingBroken{RingBroken: &pb.RingBroken{
			JobId: r.JobId, Generation: r.Generation, Error: "the checkpoint is no longer on the disk of this worker",
		}}})
		return
	}
	d.Stores.Add(r.JobId, Upload{Entry: entry, Keep: 1})
}

// BytesOf returns the size of some tensors.
func BytesOf(tensors []checkpoint.Tensor) (bytes int64) {
	for _, t := range tensors {
		bytes += t.Bytes()
	}
	return bytes
}
