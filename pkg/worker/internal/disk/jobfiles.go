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

	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
	"github.com/lockstep-ml/lockstep/internal/transport/oldtext"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// What a worker keeps of the jobs that it has trained, and for how long.
//
//	a file                                                  its class in the budget
//	model or newest checkpoint of a job in use              pinned
//	model of an earlier release, with its last checkpoint   pinned until the coordinators confirm that they have it
//	model that the cluster has forgotten                    likewise
//	model and newest checkpoint of an unfinished job        pinned: the coordinators may have no room for them
//	other newest checkpoint                                 unique until the coordinators confirm that they do not need it
//	checkpoint of a job that has succeeded                  deleted
//	any other                                               spare

// maxJobs bounds the jobs of which a worker keeps files and reports, besides those with pinned files.
const maxJobs = 64

const forever = 100 * 365 * 24 * time.Hour

// copySuffix follows the path of a model in the name of an empty file, which says that the cluster does not depend
// on this copy once the job has succeeded. Releases up to 0.2 kept models only on workers.
const copySuffix = ".copy"

// jobFiles tracks the worker's files of one job. outputs.mu guards it.
type jobFiles struct {
	newest checkpoint.Entry // intact; without a path if there is none
	used   time.Time        // when its first user began, or else when the last one ended
	users  int

	ended, succeeded bool // according to the leader's last release
	durable          bool // the coordinators have the newest checkpoint, or no use for it
	// The coordinators are asked again at askAt, and then after twice the pause.
	askAt time.Time
	pause time.Duration
}

// order returns the time by which files of a class are evicted. Unique ones of ended jobs go before all others.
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

// Use protects the files of a job, and all cached data that is used from now on, until done is called.
func (d *outputs) Use(job string) (done func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	j := d.jobLocked(job)
	if j.users++; j.users == 1 {
		j.used = time.Now()
	}
	return sync.OnceFunc(func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if j.users--; j.users == 0 {
			j.used, j.askAt, j.pause = time.Now(), time.Now().Add(askAfter), askAfter
		}
	})
}

// Train is Use for a job that goes on.
func (d *outputs) Train(job string) (done func()) {
	d.mu.Lock()
	j := d.jobLocked(job)
	j.ended, j.succeeded = false, false
	d.mu.Unlock()
	return d.Use(job)
}

// Released records whether a job has ended. Not knowing it only delays eviction.
func (d *outputs) Released(r *pb.Release) {
	defer d.TrimSoon()
	d.keepReceipt(r)
	d.mu.Lock()
	defer d.mu.Unlock()
	if j := d.jobs[r.JobId]; j != nil {
		j.ended, j.succeeded = oldtext.Outcome(r)
	}
}

// inUseSince returns when the oldest running work began, or a time that never comes if there is none.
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

// mtimeResolution bounds the lag of a file's modification time behind the clock.
const mtimeResolution = time.Second

// model returns the path and size of the model of a job, or "", and whether it may be the only copy.
func (d *outputs) model(job string) (path string, size int64, sole bool) {
	path, _ = d.modelPath(job)
	info, err := os.Stat(path)
	if err != nil {
		return "", 0, false
	}
	_, err = os.Stat(path + copySuffix)
	return path, info.Size(), err != nil
}

// classLocked returns the class of the model and the newest checkpoint of a job.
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

// checkpointsOf lists the checkpoints of a job that are a cache. Those in Config.CheckpointDir are not.
func (d *outputs) checkpointsOf(job string) []checkpoint.Entry {
	if d.conf.CheckpointDir != "" {
		return nil
	}
	entries, _ := checkpoint.List(d.checkpoints(), job) // what cannot be listed cannot be removed
	return entries
}

// jobsCached lists the checkpoints and models for the budget.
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

// evictFile removes a file of a job, unless the job has come into use since it was listed.
func (d *outputs) evictFile(job string, was jobFiles, path string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	j := d.jobs[job]
	if j == nil || j.users > was.users || !j.used.Equal(was.used) || os.Remove(path) != nil {
		return false
	}
	if d.warnUndeleted(job, os.RemoveAll(receiptOf(path))); path == j.newest.Path {
		d.conf.Log.Info("evicted the newest checkpoint of a job", zap.String("job", job), zap.Stringer("at", j.newest.Cursor))
		j.newest = checkpoint.Entry{}
		d.forget(job)
	}
	return true
}

// tidy deletes the checkpoints of jobs that have succeeded, and the jobs beyond maxJobs.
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

// Remove deletes the checkpoints and the model of a job, and their copies, and reports no more of them.
func (d *outputs) Remove(job string) {
	d.Stores.Cancel(job)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.removeLocked(job)
	if _, err := d.modelPath(job); err == nil { // no name that leads elsewhere
		d.Copies.Add(job, Upload{})
	}
}

// forget drops the reports about a job.
func (d *outputs) forget(job string) {
	d.conf.Outbox.Forget(job)
	d.Stores.Forget(job)
	d.Copies.Forget(job)
	d.Copies.Forget(modelSeries(job))
}

func (d *outputs) removeLocked(job string) {
	delete(d.jobs, job)
	d.forget(job)
	model, err := d.modelPath(job) // refuses names that lead elsewhere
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

// Held lists the jobs that have a checkpoint here, with its cursor. Those that have only their model are listed
// at the beginning of training, so that the leader finds the model, and says when the job is deleted.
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
