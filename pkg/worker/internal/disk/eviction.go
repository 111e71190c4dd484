package disk

import (
	"context"
	"os"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

// All caches of a worker share one size budget. Each cache evicts files before it grows. Other programs may fill the
// disk too, so the worker also trims the caches after every job, after it has run a finished model on its job's data,
// and at intervals of trimEvery.

const (
	trimEvery = 10 * time.Minute
	// askAfter and maxAskPause bound the exponential backoff between checks of whether the coordinators still need this
	// worker's copies of a job's files. The first check comes askAfter after the worker has left the job.
	askAfter, maxAskPause = 5 * time.Minute, 24 * time.Hour
	// sharedUse is how long a file in the machine's shared dataset cache is treated as in use after its last access,
	// because another process may still need it.
	sharedUse = time.Hour
)

// cached lists the files in all caches, so that the budget can choose which to evict.
func (d *Disk) cached() []cachebudget.File {
	since := d.inUseSince()
	return slices.Concat(d.jobsCached(), d.Journal.Cached(), d.shards.Cached(since, cachebudget.Active), d.sent.Cached(since, cachebudget.Pinned),
		datacache.Dir(d.path("cache")).Cached(since), d.sharedCached(since), []cachebudget.File{{Size: d.Memos.room.Load(), Class: cachebudget.Pinned}})
}

// sharedCached lists the files in the dataset cache that the processes on this machine share (Config.DataCache).
func (d *Disk) sharedCached(since time.Time) []cachebudget.File {
	if now := time.Now(); now.Before(since) {
		since = now
	}
	files := datacache.Dir(d.conf.DataCache).Cached(since.Add(-sharedUse))
	_, here := d.conf.Faults.DiskSpace(d.conf.DataDir)
	_, there := d.conf.Faults.DiskSpace(d.conf.DataCache)
	for i := range files {
		// Assume that the data directory and the shared cache are on different disks if the disks' total sizes differ.
		// Two disks of equal size are mistaken for one, which only causes extra evictions.
		files[i].OtherDisk = here != there
	}
	return files
}

// TrimSoon wakes up Evict to check the cache sizes. It does not wait for the check.
func (d *outputs) TrimSoon() {
	select {
	case d.trim <- struct{}{}:
	default:
	}
}

// Evict deletes cached files as needed to keep the caches within their size limit. It runs until ctx is done.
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

// unconfirmedFile is a model or checkpoint of which this worker may have the only copy.
type unconfirmedFile struct {
	job   string
	file  checkpoint.Entry
	model bool
}

// unconfirmedFiles returns the models and checkpoints that are due for a check of whether the coordinators still need
// this worker's copy. It returns at most maxJobs files, and schedules the next check for each job.
func (d *outputs) unconfirmedFiles() (files []unconfirmedFile) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for job, j := range d.jobs {
		if j.users > 0 || time.Now().Before(j.askAt) || len(files) == maxJobs {
			continue
		}
		if path, size, sole := d.model(job); sole {
			files = append(files, unconfirmedFile{job, checkpoint.Entry{Path: path, Bytes: size}, true})
		} else if j.newest.Path != "" && !j.durable && !j.succeeded && d.conf.CheckpointDir == "" {
			files = append(files, unconfirmedFile{job, j.newest, false})
		}
		j.pause = min(max(2*j.pause, askAfter), maxAskPause)
		j.askAt = time.Now().Add(j.pause)
	}
	return files
}

// confirmed records that the coordinators do not depend on this worker's copy of f, so that it may be evicted.
func (d *outputs) confirmed(f unconfirmedFile) error {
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

// confirm asks the coordinators about the files of which this worker may have the only copy, and marks those that may
// be evicted. It reports whether there were any files to ask about.
func (d *Disk) confirm(ctx context.Context) bool {
	files := d.unconfirmedFiles()
	for _, f := range files {
		err := d.coordinators.checkStored(ctx, f)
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
