package filestore

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

const (
	// copyEvery is the time between two looks for data that this node lacks.
	copyEvery = time.Second
	// copyTimeout is how long to look for data that no other machine has.
	copyTimeout = 3 * time.Second
	// maxCopyBackoff is the longest pause after attempts that failed for lack of room, or because no
	// machine has a dataset. The first is copyEvery, and each is twice as long as the one before.
	maxCopyBackoff = time.Minute
	// trimEvery is the time between two calls of blobstore.Store.Trim.
	trimEvery = time.Hour
	// maxWorkerSources is the number of workers to ask for a dataset at a time.
	maxWorkerSources = 16
)

// data keeps the shards of jobs, and the files that users send with jobs and for named datasets. Every node keeps
// those of the datasets, and of the jobs that have not ended, so that workers find them although
// one of the nodes is lost.
type data struct {
	*node
	mirror  *mirror
	damaged atomic.Bool // the store has lost a file since run last looked

	inspecting sync.Mutex // guards deletions
	deletions  int        // the last result of blobstore.Store.Inspect

	// Only run uses these.
	tried      map[string]attempt // by data root
	trimmed    time.Time
	notes      *datasetMarkers
	shardLists map[string]bool // the ids that jobs named last
}

// attempt says how copying data ended last.
type attempt struct {
	of           need
	done         bool
	backoffState // unless it is done
}

// need is data that every node keeps.
type need struct {
	root    string           // the id of a list
	shards  bool             // they can be made again
	ref     string           // of the named dataset, or "" for other data
	job     string           // that needs them, or "" if the name alone does
	workers []cluster.Member // who may have them

	files, bytes int64 // known if the name alone needs them
}

// needs lists the data of jobs and searches that have not ended, and then the named datasets.
func (d *data) needs() (all []need) {
	state := d.state()
	for _, j := range state.Recent() {
		if blobstore.IsID(j.DataRoot) && !j.Phase.Ended() {
			all = append(all, need{root: j.DataRoot, ref: j.Data, job: j.ID, workers: j.Members})
		}
		if j.Shards != "" && !j.Phase.Ended() {
			all = append(all, need{root: j.Shards, shards: true, job: j.ID, workers: j.Members})
		}
	}
	for _, h := range state.Searches() {
		for _, root := range h.Uploads {
			if !h.Phase.Ended() {
				all = append(all, need{root: root, job: h.ID})
			}
		}
	}
	for _, s := range state.DataSets() {
		for _, v := range s.Versions {
			all = append(all, need{root: v.Root, ref: cluster.DataRef(s.Name, v.Number), files: v.Files, bytes: v.Bytes})
		}
	}
	return all
}

// run copies the needed data from other machines until ctx ends, and deletes those of datasets
// that were removed.
func (d *data) run(ctx context.Context) {
	known := d.conf.Group.LastIndex() // before that, the register is an old one
	d.trimmed = time.Now()
	for ctxtime.Sleep(ctx, d.CopyEvery) == nil {
		if d.damaged.Swap(false) {
			clear(d.tried)
		}
		tried := map[string]attempt{}
		for _, n := range d.needs() {
			if n.job == "" {
				if err := d.notes.add(n.ref, n.root); err != nil {
					d.log.Warn("cannot note a dataset", zap.String("data", n.ref), zap.Error(err))
				}
			}
			if _, twice := tried[n.root]; twice {
				continue
			}
			last := d.tried[n.root]
			last.of = n
			if !last.done && last.due() {
				last = d.copy(ctx, last)
			}
			tried[n.root] = last
		}
		d.tried = tried
		d.copies.forget(func(key string) bool { return blobstore.IsID(key) && tried[key].of.root == "" })
		if d.conf.Group.AppliedIndex() >= known {
			d.dropRemoved()
			d.dropUnnamedShards()
			d.trim()
		}
	}
}

// trim bounds the unneeded files of a store that has no limit.
func (d *data) trim() {
	if d.conf.Limit > 0 || time.Since(d.trimmed) < trimEvery {
		return
	}

	d.trimmed = time.Now()
	if err := d.Blobs.Trim(blobstore.DefaultLimit, d.trimmed); err != nil {
		d.log.Warn("cannot evict unused files", zap.Error(err))
	}
}

// inspect notices the files that somebody else has deleted, so that they count as missing and are copied again.
func (d *data) inspect() {
	d.inspecting.Lock()
	defer d.inspecting.Unlock()
	if now := d.Blobs.Inspect(); now != d.deletions {
		d.deletions = now
		d.log.Error("stored files were deleted from the disk, and will be copied again")
		d.recheck()
	}
}

// recheck makes all uploads count as missing until run has looked for their files again.
func (d *data) recheck() {
	d.copies.forget(blobstore.IsID)
	d.damaged.Store(true)
}

// dropRemoved deletes the files of datasets that were removed.
func (d *data) dropRemoved() {
	for _, ref := range d.notes.removed(d.state()) {
		err := d.Blobs.Drop(d.notes.roots[ref])
		if err == nil {
			err = d.notes.forget(ref)
		}
		if err != nil {
			d.log.Warn("cannot delete the files of a removed dataset", zap.String("data", ref), zap.Error(err))
		}
	}
}

// copy copies data from other machines, after the attempt last.
func (d *data) copy(ctx context.Context, last attempt) attempt {
	n, wait := last.of, d.CopyTimeout
	if n.job == "" { // a dataset that is lost must not delay the data of jobs
		wait = 0
		if workers := d.conf.Workers(); workers != nil { // after a restore, only workers may have it
			n.workers = workers.Sample(maxWorkerSources, "")
		}
	}
	if n.shards {
		wait = 0
	}
	err := d.copies.attempt(ctx, n.root, func(ctx context.Context) error {
		if n.shards && d.Blobs.Has(n.root) {
			return nil
		}
		if last.pause == 0 { // the search for lost data must not keep it from running
			defer d.mirror.pause()()
		}
		return blobstore.Lost(n.ref, d.Blobs.Fetch(ctx, n.root, d.sources(n.workers), wait))
	})
	if err == nil {
		d.Blobs.Dismiss(n.root) // the state keeps it from now on
		return attempt{of: n, done: true}
	}
	if ctx.Err() == nil && last.pause == 0 {
		d.log.Warn("cannot copy data", zap.String("job", n.job), zap.String("data", n.ref), zap.Error(err))
	}
	last.pause = min(max(2*last.pause, d.CopyEvery), maxCopyBackoff)
	if n.job != "" && !n.shards && errors.Is(err, blobstore.ErrAbsent) { // it may turn up
		last.pause = d.CopyEvery
	}
	last.at = time.Now().Add(last.pause)
	return last
}
