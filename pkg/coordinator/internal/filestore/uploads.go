package filestore

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

const (
	// copyEvery is how often a node checks for data that it should have but lacks.
	copyEvery = time.Second
	// copyTimeout is how long a node keeps asking other machines for data before it gives up.
	copyTimeout = 3 * time.Second
	// maxCopyBackoff caps the pause between attempts to copy data, which may fail because the disk is full or because
	// no machine has a dataset. The pause starts at copyEvery, and doubles after each failure.
	maxCopyBackoff = time.Minute
	// trimEvery is how often a store without a size limit evicts old, unused files.
	trimEvery = time.Hour
	// maxWorkerSources is the maximum number of workers that are asked for a dataset in one attempt.
	maxWorkerSources = 16
)

// data manages the training data on this node: the files that users upload for jobs and for named datasets, and the
// shards prepared from them. Every node keeps the data of all named datasets and all unfinished jobs, so that workers
// can still get them if a coordinator fails.
type data struct {
	*node
	mirror  *mirror
	damaged atomic.Bool // damaged is set when the store loses a file. The background loop then checks all data again.

	inspecting sync.Mutex // guards the field deletions
	// deletions is the last result of blobstore.Store.Inspect. A change means that files were deleted from the disk.
	deletions int

	// Only the goroutine that executes run uses the following fields.
	tried      map[string]attempt // tried holds the latest attempt to copy each set of data, keyed by the id of its file list.
	trimmed    time.Time
	markers    *datasetMarkers
	shardLists map[string]bool // shardLists holds the ids of the shard lists that jobs referred to in the previous round.
}

// attempt is the outcome of the latest attempt to copy a set of data to this node.
type attempt struct {
	of           need
	done         bool
	backoffState // The embedded backoff delays the next attempt after a failed copy.
}

// need describes a set of data files that every coordinator must keep.
type need struct {
	root   string // root is the id of the file list.
	shards bool   // shards is true for prepared data, which can be rebuilt.
	ref    string // ref identifies the named dataset and its version. It is "" for other data.
	// job is the job or search that needs the data. It is "" if the data are kept only because they are a named
	// dataset.
	job     string
	workers []cluster.Member // workers lists the workers that may have a copy.

	files, bytes int64 // files and bytes give the size of a named dataset. They are zero in an entry for a job or search.
}

// needs lists the data that every coordinator must keep: first the data of unfinished jobs and searches, and then the
// named datasets.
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

// run copies missing data from other machines, and deletes the data of removed datasets and deleted jobs, until ctx
// ends.
func (d *data) run(ctx context.Context) {
	// After a restart, the node's state is outdated until it has applied the log entries that it already has. Nothing
	// may be deleted before then.
	known := d.conf.Group.LastIndex()
	d.trimmed = time.Now()
	for ctxtime.Sleep(ctx, d.CopyEvery) == nil {
		if d.damaged.Swap(false) {
			clear(d.tried)
		}
		tried := map[string]attempt{}
		for _, n := range d.needs() {
			if n.job == "" {
				if err := d.markers.add(n.ref, n.root); err != nil {
					d.log.Warn("cannot record a named dataset on this coordinator's disk", zap.String("data", n.ref), zap.Error(err))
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
			d.dropUnreferencedShards()
			d.trim()
		}
	}
}

// trim evicts old, unused files from a store that has no size limit, so that they do not accumulate forever.
func (d *data) trim() {
	if d.conf.Limit > 0 || time.Since(d.trimmed) < trimEvery {
		return
	}

	d.trimmed = time.Now()
	if err := d.Blobs.Trim(blobstore.DefaultLimit, d.trimmed); err != nil {
		d.log.Warn("cannot delete unused files to free disk space", zap.Error(err))
	}
}

// inspect detects files that another program has deleted from the store's directory, so that they are copied again.
func (d *data) inspect() {
	d.inspecting.Lock()
	defer d.inspecting.Unlock()
	if now := d.Blobs.Inspect(); now != d.deletions {
		d.deletions = now
		d.log.Error("stored files were deleted from the disk, and will be copied again")
		d.recheck()
	}
}

// recheck marks all uploads as missing, until the background loop has checked their files again.
func (d *data) recheck() {
	d.copies.forget(blobstore.IsID)
	d.damaged.Store(true)
}

// dropRemoved deletes the files of datasets that were removed.
func (d *data) dropRemoved() {
	for _, ref := range d.markers.removed(d.state()) {
		err := d.Blobs.Drop(d.markers.roots[ref])
		if err == nil {
			err = d.markers.forget(ref)
		}
		if err != nil {
			d.log.Warn("cannot delete the files of a removed dataset", zap.String("data", ref), zap.Error(err))
		}
	}
}

// copy makes one attempt to copy data from other machines. It takes the outcome of the previous attempt, and returns
// the new outcome with its backoff.
func (d *data) copy(ctx context.Context, last attempt) attempt {
	n, wait := last.of, d.CopyTimeout
	if n.job == "" { // Do not wait for a dataset that no job needs. If it is lost, waiting would delay the data of jobs.
		wait = 0
		// Ask workers too. After a restore from a backup, they may have the only copies.
		if workers := d.conf.Workers(); workers != nil {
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
		// Pause the mirroring of uploads, so that no file is transferred twice. Do that only for the first attempt,
		// because the endless retries for lost data would otherwise block the mirror.
		if last.pause == 0 {
			defer d.mirror.pause()()
		}
		return blobstore.Lost(n.ref, d.Blobs.Fetch(ctx, n.root, d.sources(n.workers), wait))
	})
	if err == nil {
		// Release the upload's space reservation. From now on, the reference in the replicated state protects the
		// files.
		d.Blobs.Dismiss(n.root)
		return attempt{of: n, done: true}
	}
	if ctx.Err() == nil && last.pause == 0 {
		d.log.Warn("cannot copy uploaded files from another machine", zap.String("job", n.job), zap.String("data", n.ref), zap.Error(err))
	}
	last.pause = min(max(2*last.pause, d.CopyEvery), maxCopyBackoff)
	// Retry without backoff, because a job needs these files and they may appear at any moment.
	if n.job != "" && !n.shards && errors.Is(err, blobstore.ErrAbsent) {
		last.pause = d.CopyEvery
	}
	last.at = time.Now().Add(last.pause)
	return last
}
