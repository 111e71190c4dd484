package disk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
)

// folder keeps copies of checkpoints where they outlive the disks of workers: a series for each job.
// remote.Folder implements it.
type folder interface {
	Put(ctx context.Context, series, name string, from *os.File) error
	Newest(ctx context.Context, series, dir string) (path string, err error)
	Prune(ctx context.Context, series string, keep int) error
}

// bucket holds further copies of checkpoints and models in S3 (Config.CopyCheckpoints).
type bucket struct {
	to      folder
	address string
	outbox  *session.Outbox
	log     *zap.Logger
}

// modelSeries returns the series with the model of a job. The job's key names that of its checkpoints.
func modelSeries(job string) string { return job + ".model" }

// try warns if nothing can be written to the folder, which would otherwise show only at the first
// checkpoint. Workers try names of their own.
func (b *bucket) try(ctx context.Context, worker string) {
	if err := remote.Try(ctx, remote.Join(b.address, worker)); err != nil && ctx.Err() == nil {
		b.log.Warn("cannot write to --copy-checkpoints: jobs would not survive the loss of all disks", zap.String("folder", b.address), zap.Error(err))
	}
}

// send is that of a replicator.
func (b *bucket) send(ctx context.Context, job string, u Upload) error {
	if u.Keep == 0 {
		b.outbox.Forget(job, factCopied) // of a copy that was under way
		return errors.Join(b.to.Prune(ctx, job, 0), b.to.Prune(ctx, modelSeries(job), 0))
	}
	f, err := atomicfile.Open(u.Entry.Path)
	if u.modelOf != "" && errors.Is(err, os.ErrNotExist) { // unlike a checkpoint, it has no successor
		text := fmt.Sprintf("warning: the model has no copy in %s, because the worker's file was deleted or could not be written; `lockstep download` gives it", b.address)
		b.log.Warn(text, zap.String("job", u.modelOf))
		b.outbox.Note(session.Note(u.modelOf, text))
	}
	if err != nil {
		return err
	}
	defer f.Close() // opened for reading
	if err := b.to.Put(ctx, job, filepath.Base(u.Entry.Path), f); err != nil || u.modelOf != "" {
		return err
	}
	b.log.Info("checkpoint copied", zap.String("job", job), zap.Stringer("at", u.Entry.Cursor), zap.String("to", b.address))
	b.outbox.Fact(job, factCopied, savedMessage(job, u.Entry, true))
	if err := b.to.Prune(ctx, job, u.Keep); err != nil {
		b.log.Warn("could not delete old copies of checkpoints", zap.String("job", job), zap.Error(err))
	}
	return nil
}

// fetch brings the newest copy of a job's checkpoints to a file in dir. It tries again until ctx
// ends, unless there is no copy.
func (b *bucket) fetch(ctx context.Context, job, dir string) (path string, err error) {
	if b == nil {
		return "", errors.New("this worker has no --copy-checkpoints, from which the job must continue")
	}
	for pause, told := retryMin, false; ; pause = min(2*pause, retryMax) {
		path, err = b.to.Newest(ctx, job, dir)
		if err == nil || errors.Is(err, remote.ErrAbsent) {
			return path, err
		}
		if !told && ctx.Err() == nil {
			told = true
			b.outbox.Note(session.Note(job, fmt.Sprintf("could not read the copy of the checkpoint in %s; the worker tries again: %v", b.address, err)))
		}
		if ctxtime.Sleep(ctx, pause) != nil {
			return "", err
		}
	}
}
