package coordinator

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/tracking/metrics"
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
	// maxWorkerSources is the number of workers to ask for a dataset at a time.
	maxWorkerSources = 16
)

// data keeps the shards of jobs, and the files that users send with jobs and for named datasets. Every node keeps
// those of the datasets, and of the jobs that have not ended, so that workers find them although
// one of the nodes is lost.
type data struct {
	c     *Coordinator
	store *blobstore.Store
	room  func() float64 // what store.Room said at most a minute ago
	// every is copyEvery, and timeout is copyTimeout. Tests wait less.
	every, timeout time.Duration
	damaged        atomic.Bool // the store has dropped a file since run last looked

	// Only run uses these.
	tried      map[string]attempt // by data root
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
}

func newData(c *Coordinator) (d *data, err error) {
	d = &data{c: c, every: copyEvery, timeout: copyTimeout}
	if d.notes, err = openDatasetMarkers(filepath.Join(c.conf.DataDir, "data-sets")); err != nil {
		return nil, err
	}
	d.store, err = blobstore.NewStore(filepath.Join(c.conf.DataDir, "sent"), c.conf.SentData, func() (ids []string) {
		for _, n := range d.needs() {
			ids = append(ids, n.root)
		}
		return ids
	})
	if err != nil {
		return nil, err
	}
	d.store.Faults, d.store.Reclaim, d.room = c.conf.Faults, c.clearPrepared, metrics.Seldom(d.store.Room)
	d.store.OnDamage = func(f blobstore.File) {
		c.log.Error("dropped a damaged file, which will be copied again; check the disk", zap.String("sha256", f.SHA256))
		d.damaged.Store(true)
	}
	return d, nil
}

// needs lists the data of jobs and searches that have not ended, and then the named datasets.
func (d *data) needs() (all []need) {
	state := d.c.fsm.clone()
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
			all = append(all, need{root: v.Root, ref: cluster.DataRef(s.Name, v.Number)})
		}
	}
	return all
}

// run copies the needed data from other machines until ctx ends, and deletes those of datasets
// that were removed.
func (d *data) run(ctx context.Context) {
	known := d.c.raft.LastIndex() // before that, the register is an old one
	for ctxtime.Sleep(ctx, d.every) == nil {
		if d.damaged.Swap(false) {
			clear(d.tried)
		}
		tried := map[string]attempt{}
		for _, n := range d.needs() {
			if n.job == "" {
				if err := d.notes.add(n.ref, n.root); err != nil {
					d.c.log.Warn("cannot note a dataset", zap.String("data", n.ref), zap.Error(err))
				}
			}
			if _, twice := tried[n.root]; twice {
				continue
			}
			last := d.tried[n.root]
			if last.of = n; !last.done && last.due() {
				last = d.copy(ctx, last)
			}
			tried[n.root] = last
		}
		d.tried = tried
		if d.c.raft.AppliedIndex() >= known {
			d.dropRemoved()
			d.dropUnnamedShards()
		}
	}
}

// dropRemoved deletes the files of datasets that were removed.
func (d *data) dropRemoved() {
	for _, ref := range d.notes.removed(d.c.fsm.clone()) {
		err := d.store.Drop(d.notes.roots[ref])
		if err == nil {
			err = d.notes.forget(ref)
		}
		if err != nil {
			d.c.log.Warn("cannot delete the files of a removed dataset", zap.String("data", ref), zap.Error(err))
		}
	}
}

// copy copies data from other machines, after the attempt last.
func (d *data) copy(ctx context.Context, last attempt) attempt {
	n, wait := last.of, d.timeout
	if n.job == "" { // a dataset that is lost must not delay the data of jobs
		wait = 0
		if l := d.c.leading.Load(); l != nil { // after a restore, only workers may have it
			n.workers = l.sampleWorkers(maxWorkerSources, "")
		}
	}
	if n.shards {
		wait = 0
	}
	err := blobstore.Lost(n.ref, d.store.Fetch(ctx, n.root, d.sources(n.workers), wait))
	if err == nil {
		return attempt{of: n, done: true}
	}
	if ctx.Err() == nil && last.pause == 0 {
		d.c.log.Warn("cannot copy data", zap.String("job", n.job), zap.String("data", n.ref), zap.Error(err))
	}
	last.pause = min(max(2*last.pause, d.every), maxCopyBackoff)
	if n.job != "" && !n.shards && errors.Is(err, blobstore.ErrAbsent) { // it may turn up
		last.pause = d.every
	}
	last.at = time.Now().Add(last.pause)
	return last
}

// sources returns the other coordinators, the leader first, and some workers.
func (d *data) sources(workers []cluster.Member) (all []blobstore.Source) {
	add := func(address string) {
		if address == "" || address == d.c.conf.Advertise || slices.ContainsFunc(all, func(s blobstore.Source) bool { return s.Address == address }) {
			return
		}
		if conn, err := d.c.conns.get(address); err == nil {
			all = append(all, blobstore.Source{Address: address, Conn: conn})
		}
	}
	add(d.c.leaderAddress())
	for _, address := range d.c.raft.Members() {
		add(address)
	}
	for _, w := range workers {
		if conn, err := d.c.connTo(w.Worker, w.Address); err == nil {
			all = append(all, blobstore.Source{Address: w.Address, Conn: conn})
		}
	}
	return all
}
