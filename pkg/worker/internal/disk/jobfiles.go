package disk

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// This file decides how long a worker keeps the checkpoints and models of the jobs that it has trained. Each file gets
// an eviction class (see package cachebudget). Spare files are evicted first, unique files only as a last resort, and
// pinned files never.
//
//	file                                                    class
//	model or newest checkpoint of a job in use              pinned
//	model of an earlier release, with its last checkpoint   pinned until the coordinators confirm that they have it
//	model that the cluster has forgotten                    pinned until the coordinators confirm that they have it
//	model and newest checkpoint of an unfinished job        pinned, as the coordinators may have no space for them
//	any other newest checkpoint of a job                    unique until the coordinators confirm that they do not need it
//	checkpoint of a job that has succeeded                  deleted
//	any other file                                          spare

// maxJobs is the maximum number of jobs for which a worker keeps files and reports. Jobs whose files must not be
// evicted do not count towards the limit.
const maxJobs = 64

const forever = 100 * 365 * 24 * time.Hour

// copySuffix is appended to a model's path to form the name of an empty marker file. The marker means that the model is
// only a cached copy, which may be evicted once the job has succeeded. A model without the marker may be the only copy,
// because releases up to 0.2 stored models only on workers.
const copySuffix = ".copy"

// jobFiles tracks the worker's files of one job. outputs.mu guards it.
type jobFiles struct {
	// newest is the job's newest intact checkpoint. Its Path is empty if there is no checkpoint.
	newest checkpoint.Entry
	// used is the time at which the worker began using the job's files, if they are in use now. Otherwise it is the
	// time at which it last stopped using them.
	used  time.Time
	users int

	// ended and succeeded are the job's status according to the last Release order from the leader.
	ended, succeeded bool
	// durable is true if the coordinators have the newest checkpoint or no longer need it.
	durable bool
	// askAt is the time of the next check whether the coordinators still need this worker's copies of the job's files.
	// pause is the current interval between checks, which doubles after each one.
	askAt time.Time
	pause time.Duration
}

// order returns the sort key for evicting the job's files: within an eviction class, the earliest time goes first. It
// is normally the time of the last use. Among files that may have no other copy (cachebudget.Unique), those of jobs
// that have ended go before all others.
func (j *jobFiles) order(class cachebudget.Class) time.Time {
	if class == cachebudget.Unique && j.ended {
		return j.used.Add(-forever)
	}
	return j.used
}

func (d *outputs) jobLocked(job string) *jobFiles {
	if d.jobs[job] == nil {
		d.jobs[job] = &jobFiles{used: time.Now()}
	}
	return d.jobs[job]
}

// Use protects the job's files from eviction until the returned function is called. It also protects any cached data
// that are accessed during that time.
func (d *outputs) Use(job string) (done func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	j := d.jobLocked(job)
	j.users++
	if j.users == 1 {
		j.used = time.Now()
	}
	return sync.OnceFunc(func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		j.users--
		if j.users == 0 {
			j.used, j.askAt, j.pause = time.Now(), time.Now().Add(askAfter), askAfter
		}
	})
}

// Train protects the job's files from eviction, as Use does. It also marks the job as running, in case the job had
// ended and is now being resumed.
func (d *outputs) Train(job string) (done func()) {
	d.mu.Lock()
	j := d.jobLocked(job)
	j.ended, j.succeeded = false, false
	d.mu.Unlock()
	return d.Use(job)
}

// Released handles a Release order from the leader. It records whether the job has ended and whether it succeeded, so
// that its files can be evicted sooner. Missing a Release only delays eviction.
func (d *outputs) Released(r *pb.Release) {
	defer d.TrimSoon()
	d.keepReceipt(r)
	d.mu.Lock()
	defer d.mu.Unlock()
	if j := d.jobs[r.JobId]; j != nil {
		j.ended, j.succeeded = r.Ended, r.Succeeded
	}
}

// inUseSince returns the earliest time at which the worker began using any job whose files are still in use. Cached
// files that were accessed since then may belong to running work. If no job is in use, it returns a time in the far
// future.
func (d *outputs) inUseSince() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	since := time.Now().Add(forever)
	for _, j := range d.jobs {
		if began := j.used.Add(-mtimeResolution); j.users > 0 && began.Before(since) {
			since = began
		}
	}
	return since
}

// mtimeResolution is the most by which a file's modification time is assumed to lag behind the system clock.
const mtimeResolution = time.Second

// model returns the path and size of the job's model file, or an empty path if there is no such file. sole is true if
// the file may be the only copy in the cluster.
func (d *outputs) model(job string) (path string, size int64, sole bool) {
	path, _ = d.modelPath(job)
	info, err := os.Stat(path)
	if err != nil {
		return "", 0, false
	}
	_, err = os.Stat(path + copySuffix)
	return path, info.Size(), err != nil
}

// classLocked returns the eviction class of the job's model and of its newest checkpoint.
func (d *outputs) classLocked(job string, j *jobFiles) cachebudget.Class {
	model, _, sole := d.model(job)
	unique := j.newest.Path != "" && !j.durable && !j.succeeded
	switch {
	case j.users > 0, sole, unique && (model != "" && !j.ended || d.conf.CheckpointDir != ""):
		return cachebudget.Pinned
	case unique, d.Stores.pending(job), d.Copies.pending(job), d.Copies.pending(modelSeries(job)):
		return cachebudget.Unique
	}
	return cachebudget.Spare
}

// checkpointsOf lists the job's checkpoints that count as cached files. It returns nil if Config.CheckpointDir is set,
// because checkpoints in that directory are not treated as a cache.
func (d *outputs) checkpointsOf(job string) []checkpoint.Entry {
	if d.conf.CheckpointDir != "" {
		return nil
	}
	// Ignore the error: files that cannot be listed cannot be evicted anyway.
	entries, _ := checkpoint.List(d.checkpoints(), job)
	return entries
}

// jobsCached lists all checkpoints and models with their eviction classes, so that the budget can choose which to
// evict.
func (d *outputs) jobsCached() (files []cachebudget.File) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for job, j := range d.jobs {
		class, was := d.classLocked(job, j), *j
		add := func(path string, size int64, class cachebudget.Class) {
			files = append(files, cachebudget.File{Size: size, Used: j.order(class), Class: class, Evict: func() bool { return d.evictFile(job, was, path) }})
		}
		for _, e := range slices.Backward(d.checkpointsOf(job)) {
			switch {
			case e.Path == j.newest.Path || j.users > 0 && j.newest.Cursor.Before(e.Cursor):
				add(e.Path, e.Bytes, class)
			case j.users > 0:
				add(e.Path, e.Bytes, cachebudget.Active)
			default:
				add(e.Path, e.Bytes, cachebudget.Spare)
			}
		}
		if path, size, _ := d.model(job); path != "" {
			if receipt, err := os.Stat(receiptOf(path)); err == nil {
				size += receipt.Size()
			}
			add(path, size, class)
		}
	}
	return files
}

// evictFile deletes one of a job's files and reports whether it did. The second argument is a copy of the job's record
// from when the file was selected for eviction. If the job has been used since then, the file is kept.
func (d *outputs) evictFile(job string, was jobFiles, path string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	j := d.jobs[job]
	if j == nil || j.users > was.users || !j.used.Equal(was.used) || os.Remove(path) != nil {
		return false
	}
	d.warnUndeleted(job, os.RemoveAll(receiptOf(path)))
	if path == j.newest.Path {
		d.conf.Log.Info("evicted the newest checkpoint of a job", zap.String("job", job), zap.Stringer("at", j.newest.Cursor))
		j.newest = checkpoint.Entry{}
		d.forget(job)
	}
	return true
}

// tidy deletes the checkpoints of jobs that have succeeded. It also limits the number of jobs with evictable files to
// maxJobs, by deleting all files of the jobs that come first in eviction order.
func (d *outputs) tidy() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dropDeletedLocked()
	classes := map[string]cachebudget.Class{}
	for job, j := range d.jobs {
		class := d.classLocked(job, j)
		if class != cachebudget.Pinned {
			classes[job] = class
		}
		if class == cachebudget.Spare && j.succeeded && j.newest.Path != "" && d.conf.CheckpointDir == "" {
			j.newest = checkpoint.Entry{}
			d.forget(job)
			d.warnUndeleted(job, os.RemoveAll(filepath.Join(d.checkpoints(), job)))
		}
	}
	order := slices.SortedFunc(maps.Keys(classes), func(a, b string) int {
		return cmp.Or(cmp.Compare(classes[a], classes[b]), d.jobs[a].order(classes[a]).Compare(d.jobs[b].order(classes[b])))
	})
	for _, job := range order[:max(len(order)-maxJobs, 0)] {
		d.removeLocked(job)
	}
}

// Remove deletes the job's checkpoints and model from this disk, queues the deletion of their copies in S3, and stops
// reporting them to the leader.
func (d *outputs) Remove(job string) {
	d.Stores.Cancel(job)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.removeLocked(job)
	// Use modelPath to validate the job id, so that a malformed id cannot delete anything outside the job's folder.
	if _, err := d.modelPath(job); err == nil {
		d.Copies.Add(job, Upload{})
	}
}

// forget drops the reports and warnings about a job, so that they are not sent to the leader again.
func (d *outputs) forget(job string) {
	d.conf.Outbox.Forget(job)
	d.Stores.Forget(job)
	d.Copies.Forget(job)
	d.Copies.Forget(modelSeries(job))
}

func (d *outputs) removeLocked(job string) {
	delete(d.jobs, job)
	d.forget(job)
	model, err := d.modelPath(job) // modelPath rejects job ids that would point outside the data directory.
	if err == nil {
		err = errors.Join(os.RemoveAll(model), os.RemoveAll(model+copySuffix), os.RemoveAll(receiptOf(model)),
			os.RemoveAll(filepath.Join(d.checkpoints(), job)), os.RemoveAll(filepath.Join(d.path("copied"), job)))
	}
	d.warnUndeleted(job, err)
}

func (d *outputs) warnUndeleted(job string, err error) {
	if err != nil {
		d.conf.Log.Warn("could not delete the files of a job", zap.String("job", job), zap.Error(err))
	}
}

// Held lists the jobs that have a checkpoint on this disk, each with the epoch and step of its newest checkpoint. A job
// that has only a model here is listed at step 0. That lets the leader find the model, and notify this worker when the
// job is deleted.
func (d *outputs) Held() []*pb.Held {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dropDeletedLocked()
	var held []*pb.Held
	for job, j := range d.jobs {
		if model, _, _ := d.model(job); j.newest.Path != "" || model != "" {
			held = append(held, &pb.Held{JobId: job, Cursor: cursorOf(j.newest.Cursor),
				ModelPath: strings.ToValidUTF8(model, "?"), Receipt: model != "" && !gone(receiptOf(model))})
		}
	}
	return held
}
