package worker

import (
	"cmp"
	"context"
	"os"
	"slices"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// All caches of a worker share one budget. A cache makes room before it grows, and the worker trims
// them after every job and examination, and every trimEvery, because other programs fill the disk too.

const (
	trimEvery = 10 * time.Minute
	// askAfter is how long after a job the worker first asks whether the coordinators need its files. The
	// pause doubles up to maxAskPause.
	askAfter, maxAskPause = 5 * time.Minute, 24 * time.Hour
	// sharedUse is how long a file of the shared data cache may be needed by another process after its last use.
	sharedUse = time.Hour
)

// shareBudget puts the stores and the prepared datasets under the budget of the disk.
func (w *worker) shareBudget() {
	d := w.disk
	d.budget.Files = func() []cachebudget.File {
		since := d.inUseSince()
		return slices.Concat(d.jobsCached(), w.shards.Cached(since, cachebudget.Active), w.sent.Cached(since, cachebudget.Pinned),
			datacache.Dir(d.cache()).Cached(since), w.sharedCached(since))
	}
	w.sent.BeforeGrowth, w.shards.BeforeGrowth = d.budget.MakeRoom, d.budget.MakeRoom
	d.sending = func(job string) bool {
		return w.stores.pending(job) || w.copies.pending(job) || w.copies.pending(modelSeries(job))
	}
	d.forget = func(job string) {
		w.outbox.Forget(job)
		w.stores.forget(job)
		w.copies.forget(job)
		w.copies.forget(modelSeries(job))
	}
}

// sharedCached lists the data cache of the machine.
func (w *worker) sharedCached(since time.Time) []cachebudget.File {
	if now := time.Now(); now.Before(since) {
		since = now
	}
	files := datacache.Dir(w.config.ImageCache).Cached(since.Add(-sharedUse))
	_, here := w.config.Faults.DiskSpace(w.disk.root)
	_, there := w.config.Faults.DiskSpace(w.config.ImageCache)
	for i := range files {
		files[i].OtherDisk = here != there // disks of equal size only make the worker evict more
	}
	return files
}

// released is called with every release, after the agent has carried it out.
func (w *worker) released(r *pb.Release) {
	w.disk.released(r)
	w.trimSoon()
}

func (w *worker) trimSoon() {
	select {
	case w.trim <- struct{}{}:
	default:
	}
}

// evicting keeps the caches within their budget until ctx ends.
func (w *worker) evicting(ctx context.Context) error {
	for ctx.Err() == nil {
		w.disk.tidy()
		w.disk.budget.Trim()
		if w.connected.Load() && w.confirm(ctx) {
			continue
		}
		select {
		case <-w.trim:
		case <-time.After(trimEvery):
		case <-ctx.Done():
		}
	}
	return nil
}

// doubtful is a model or a checkpoint of which this worker may have the only copy.
type doubtful struct {
	job   string
	file  checkpoint.Entry
	model bool
}

// doubts returns up to maxJobs files about which to ask the coordinators now.
func (d *disk) doubts() (files []doubtful) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for job, j := range d.jobs {
		if j.users > 0 || time.Now().Before(j.askAt) || len(files) == maxJobs {
			continue
		}
		if path, size, sole := d.model(job); sole {
			files = append(files, doubtful{job, checkpoint.Entry{Path: path, Bytes: size}, true})
		} else if j.newest.Path != "" && !j.durable && !j.succeeded && d.saveTo == "" {
			files = append(files, doubtful{job, j.newest, false})
		}
		j.pause = min(max(2*j.pause, askAfter), maxAskPause)
		j.askAt = time.Now().Add(j.pause)
	}
	return files
}

// confirmed records that the coordinators do not depend on a file.
func (d *disk) confirmed(f doubtful) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch j := d.jobs[f.job]; {
	case j != nil && f.model:
		return os.WriteFile(f.file.Path+copySuffix, nil, 0o644)
	case j != nil && j.newest == f.file:
		j.durable = true
	}
	return nil
}

// confirm asks the coordinators about doubtful files, and reports whether there were any.
func (w *worker) confirm(ctx context.Context) bool {
	files := w.disk.doubts()
	for _, f := range files {
		err := w.coordinatorsHave(ctx, f)
		if err == nil {
			err = w.disk.confirmed(f)
		}
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			w.config.Log.Info("keeping a file that the coordinators may lack", zap.String("path", f.file.Path), zap.Error(err))
		}
	}
	return len(files) > 0
}

// coordinatorsHave returns nil if a quorum has a file, or its job has no use for it. It commits the file without
// sending it. The model of an unknown job stays: the job may be in a backup that is not restored yet.
func (w *worker) coordinatorsHave(ctx context.Context, d doubtful) (err error) {
	f := blobstore.File{SHA256: d.file.SHA256, Size: d.file.Bytes}
	if f.SHA256 == "" {
		if f.SHA256, err = hashFile(ctx, d.file.Path); err != nil {
			return err
		}
	}
	request := &pb.CommitRequest{JobId: d.job, File: f.Part()}
	if !d.model {
		request.Cursor = at(d.file).cursor()
	}
	var answer error
	err = w.atCoordinators(func(to blobstore.Source) error {
		ctx, cancel := context.WithTimeout(ctx, commitTimeout+10*blobstore.ReadTime(f.Size))
		defer cancel()
		if _, answer = pb.NewStorageClient(to.Conn).Commit(ctx, request); status.Code(answer) == codes.Unavailable {
			return answer
		}
		return nil
	})
	if s := status.Convert(answer); s.Code() == codes.FailedPrecondition && len(s.Details()) == 0 || s.Code() == codes.NotFound && !d.model {
		return nil
	}
	return cmp.Or(err, answer)
}

func hashFile(ctx context.Context, path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close() // opened for reading only
	return datacache.Hash(ctx, f)
}
