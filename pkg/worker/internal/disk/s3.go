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

// folder is remote storage for checkpoints and models, which survives the loss of the workers' disks. Its files are
// grouped into named series, such as the checkpoints of one job. [remote.Folder] implements it.
type folder interface {
	Put(ctx context.Context, series, name string, from *os.File) error
	Newest(ctx context.Context, series, dir string) (path string, err error)
	Prune(ctx context.Context, series string, keep int) error
}

// bucket stores additional copies of checkpoints and models in S3, at the URL in Config.CopyCheckpoints.
type bucket struct {
	to      folder
	address string
	outbox  *session.Outbox
	log     *zap.Logger
}

// modelSeries returns the name under which a job's model is stored in S3. The job's checkpoints are stored under the
// plain job id.
func modelSeries(job string) string { return job + ".model" }

// try writes a test object to S3 and logs a warning if that fails. Without this check, the problem would appear only at
// the first checkpoint. Each worker uses a separate object name.
func (b *bucket) try(ctx context.Context, worker string) {
	if err := remote.Try(ctx, remote.Join(b.address, worker)); err != nil && ctx.Err() == nil {
		b.log.Warn("cannot write to the S3 folder given in --copy-checkpoints, so checkpoints are not backed up there; check the "+
			"folder and the S3 credentials", zap.String("folder", b.address), zap.Error(err))
	}
}

// send uploads a checkpoint or model to S3 and deletes the job's old checkpoints there. If u.Keep is 0, it deletes all
// of the job's files instead. The background uploader outputs.Copies calls it for each queued upload.
func (b *bucket) send(ctx context.Context, job string, u Upload) error {
	if u.Keep == 0 {
		// The job has been deleted. An upload that was in progress at that time may have queued a report for the leader
		// since, so drop that report.
		b.outbox.Forget(job, factCopied)
		return errors.Join(b.to.Prune(ctx, job, 0), b.to.Prune(ctx, modelSeries(job), 0))
	}
	f, err := atomicfile.Open(u.Entry.Path)
	// Warn if a model file is missing. A missing checkpoint is harmless because a newer one will follow, but there is
	// only one model.
	if u.modelOf != "" && errors.Is(err, os.ErrNotExist) {
		text := fmt.Sprintf("warning: the model has no copy in %s, because the worker's file was deleted or could not be written; you can still get the model with `lockstep download`", b.address)
		b.log.Warn(text, zap.String("job", u.modelOf))
		b.outbox.Note(session.Note(u.modelOf, text))
	}
	if err != nil {
		return err
	}
	defer f.Close() // Ignore the error: the file was only read.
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

// fetch downloads the job's newest checkpoint from S3 into dir, and returns the file's path. It retries until ctx is
// done, unless S3 has no checkpoint of the job.
func (b *bucket) fetch(ctx context.Context, job, dir string) (path string, err error) {
	if b == nil {
		return "", errors.New("the job must continue from a checkpoint in S3, but this worker was started without --copy-checkpoints")
	}
	for pause, reported := retryMin, false; ; pause = min(2*pause, retryMax) {
		path, err = b.to.Newest(ctx, job, dir)
		if err == nil || errors.Is(err, remote.ErrAbsent) {
			return path, err
		}
		if !reported && ctx.Err() == nil {
			reported = true
			b.outbox.Note(session.Note(job, fmt.Sprintf("could not read the copy of the checkpoint in %s; the worker tries again: %v", b.address, err)))
		}
		if ctxtime.Sleep(ctx, pause) != nil {
			return "", err
		}
	}
}
