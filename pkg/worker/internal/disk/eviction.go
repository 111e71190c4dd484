package disk

import (
	"context"
	"os"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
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

// cached lists the files of all caches for the budget.
func (d *Disk) cached() []cachebudget.File {
	since := d.inUseSince()
	return slices.Concat(d.jobsCached(), d.Journal.Cached(), d.shards.Cached(since, cachebudget.Active), d.sent.Cached(since, cachebudget.Pinned),
		datacache.Dir(d.path("cache")).Cached(since), d.sharedCached(since), []cachebudget.File{{Size: d.Memos.room.Load(), Class: cachebudget.Pinned}})
}

// sharedCached lists the data cache of the machine.
func (d *Disk) sharedCached(since time.Time) []cachebudget.File {
	if now := time.Now(); now.Before(since) {
		since = now
	}
	files := datacache.Dir(d.conf.ImageCache).Cached(since.Add(-sharedUse))
	_, here := d.conf.Faults.DiskSpace(d.conf.DataDir)
	_, there := d.conf.Faults.DiskSpace(d.conf.ImageCache)
	for i := range files {
		files[i].OtherDisk = here != there // disks of equal size only make the worker evict more
	}
	return files
}

// TrimSoon makes Evict check the budget now.
func (d *outputs) TrimSoon() {
	select {
	case d.trim <- struct{}{}:
	default:
	}
}

// Evict keeps the caches within their budget until ctx ends.
func (d *Disk) Evict(ctx context.Context) error {
	for ctx.Err() == nil {
		d.tidy()
		d.budget.Trim()
		if d.conf.Cluster.Online() && d.confirm(ctx) {
			continue
		}
		select {
		case <-d.trim:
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
func (d *outputs) doubts() (files []doubtful) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for job, j := range d.jobs {
		if j.users > 0 || time.Now().Before(j.askAt) || len(files) == maxJobs {
			continue
		}
		if path, size, sole := d.model(job); sole {
			files = append(files, doubtful{job, checkpoint.Entry{Path: path, Bytes: size}, true})
		} else if j.newest.Path != "" && !j.durable && !j.succeeded && d.conf.CheckpointDir == "" {
			files = append(files, doubtful{job, j.newest, false})
		}
		j.pause = min(max(2*j.pause, askAfter), maxAskPause)
		j.askAt = time.Now().Add(j.pause)
	}
	return files
}

// confirmed records that the coordinators do not depend on a file.
func (d *outputs) confirmed(f doubtful) error {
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
func (d *Disk) confirm(ctx context.Context) bool {
	files := d.doubts()
	for _, f := range files {
		err := d.coordinators.have(ctx, f)
		if err == nil {
			err = d.confirmed(f)
		}
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			d.conf.Log.Info("keeping a file that the coordinators may lack", zap.String("path", f.file.Path), zap.Error(err))
		}
	}
	return len(files) > 0
}
