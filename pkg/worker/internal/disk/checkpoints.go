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

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Newest loads the newest intact checkpoint of a job. If the job has none, Newest loads Config.ContinueFrom instead, or
// returns nil if that is not set.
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
		d.conf.Log.Warn("skipped a checkpoint that cannot be used", zap.String("job", job), zap.String("path", s.Path), zap.Error(s.Reason))
	}
}

// Save writes a checkpoint, and then deletes the job's oldest checkpoints so that no more than the given number remain.
// It invokes the callback as soon as training may modify the state's tensors again (see [checkpoint.SaveLive]).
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

// slowed lets tests simulate a slow disk. If disk faults are configured, it returns a copy of s that delays each piece
// that is written.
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

// saved updates the statistics after an attempt to write a checkpoint. On success, it also records entry as the job's
// newest checkpoint.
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

// Saves returns statistics about the checkpoints that this process has written.
func (d *outputs) Saves() Saves {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.saves
}

// Restore downloads and decodes checkpoint k. It uses the coordinators' copy if they have one, and otherwise the job's
// newest checkpoint in S3.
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

// entryOf returns the job's newest checkpoint on this disk. The entry's Path is empty if there is no checkpoint.
func (d *outputs) entryOf(job string) checkpoint.Entry {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dropDeletedLocked()
	return cmp.Or(d.jobs[job], &jobFiles{}).newest
}

// dropDeletedLocked forgets the checkpoints whose files have been deleted from outside this process.
func (d *outputs) dropDeletedLocked() {
	for job, j := range d.jobs {
		if gone(j.newest.Path) {
			j.newest = checkpoint.Entry{}
			d.conf.Outbox.Forget(job, factSaved)
		}
	}
}

// HandOver handles the leader's request to upload the newest checkpoint of a job that currently has no workers. It
// queues the upload, or reports to the leader that the checkpoint no longer exists.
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

// BytesOf returns the total size of the tensors in bytes.
func BytesOf(tensors []checkpoint.Tensor) (bytes int64) {
	for _, t := range tensors {
		bytes += t.Bytes()
	}
	return bytes
}
