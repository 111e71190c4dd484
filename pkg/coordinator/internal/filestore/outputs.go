package filestore

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

const (
	// leaseTime is how long a file that no job refers to is kept, because its commit may be under way.
	leaseTime = time.Hour
	// maxLeases is the number of such files per job, so that failing commits cannot fill the store.
	maxLeases = 4
	// inspectEvery is the time between two looks at the files of all jobs on the disk. In between, only those of
	// recent jobs are repaired, and only if the store knows that it lacks them.
	inspectEvery = time.Minute
	// collectPerJob stretches the pause between two collections, which look at every job, to many times their cost.
	collectPerJob = 250 * time.Microsecond
	// scrubEvery is the time between two verifications of the whole store; scrubFirst precedes the first.
	scrubEvery, scrubFirst = 24 * time.Hour, 10 * time.Minute
)

// outputs keeps the checkpoints, models and texts of jobs in this node's blob store. It fetches those that
// the replicated state names, and deletes the others. A file is pinned from before its commit
// until no job and no lease refers to it.
type outputs struct {
	*node

	mu     sync.Mutex // guards the leases, and orders pins and deletions
	leases map[lease]leased
	// textLeases end only with time: a job that refers to a text may be deleted while another with the same is committed.
	textLeases map[string]leased
}

// lease protects a file until its job refers to it. The job is "" for files from before the start.
type lease struct{ job, hash string }

// leased is when a lease began, and the files in which its file is stored.
type leased struct {
	since time.Time
	parts []blobstore.File
}

// backoffState is an exponential backoff.
type backoffState struct {
	at    time.Time
	pause time.Duration
}

func (r backoffState) due() bool { return !time.Now().Before(r.at) }

func (r backoffState) failed() backoffState {
	pause := min(max(2*r.pause, copyEvery), maxCopyBackoff)
	return backoffState{time.Now().Add(pause), pause}
}

func newOutputs(n *node) *outputs {
	o := &outputs{node: n, leases: map[lease]leased{}, textLeases: map[string]leased{}}
	for _, hash := range o.Blobs.Pinned() {
		o.leases[lease{hash: hash}] = leased{since: time.Now()}
	}
	return o
}

// fetch makes sure that this node has an intact, pinned copy of a job's file, or of its parts if it has any.
func (o *outputs) fetch(ctx context.Context, job string, f blobstore.File, parts ...blobstore.File) error {
	if len(parts) == 0 {
		parts = []blobstore.File{f}
	}
	if err := o.pin(job, f, parts); err != nil {
		return err
	}
	return o.Blobs.FetchFiles(ctx, parts, o.sources(nil))
}

func (o *outputs) pin(job string, f blobstore.File, parts []blobstore.File) (err error) {
	if strings.HasPrefix(job, textLease) {
		return o.pinTexts(job, parts)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if j, err := o.job(job); err != nil || !refersTo(j, parts) {
		o.leases[lease{job, f.SHA256}] = leased{time.Now(), parts}
	}
	own := slices.DeleteFunc(slices.Collect(maps.Keys(o.leases)), func(l lease) bool { return l.job != job })
	if len(own) > maxLeases {
		delete(o.leases, slices.MinFunc(own, func(a, b lease) int { return o.leases[a].since.Compare(o.leases[b].since) }))
	}
	for _, part := range parts {
		err = cmp.Or(err, o.Blobs.Pin(part))
	}
	return err
}

// pinTexts adds files to a lease, and renews it.
func (o *outputs) pinTexts(name string, files []blobstore.File) (err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.textLeases[name] = leased{time.Now(), append(o.textLeases[name].parts, files...)}
	for _, f := range files {
		err = cmp.Or(err, o.Blobs.Pin(f))
	}
	return err
}

// refersTo reports whether a job needs all of some files.
func refersTo(j *cluster.Job, files []blobstore.File) bool {
	needed := j.Blobs()
	return !slices.ContainsFunc(files, func(f blobstore.File) bool { return !slices.Contains(needed, cluster.Blob(f)) })
}

// run repairs, collects and scrubs until ctx ends.
func (o *outputs) run(ctx context.Context) {
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { o.keepRepaired(ctx, copyEvery, o.recentJobs, o.Blobs.Keeps) })
	loops.Go(func() {
		o.keepRepaired(ctx, inspectEvery, o.allJobs, func(f blobstore.File) bool { return o.Blobs.Keeps(f) && o.Blobs.HasFile(f) })
	})
	loops.Go(func() {
		for ctxtime.Sleep(ctx, max(copyEvery, time.Duration(len(read(o.node, (*cluster.State).Archived)))*collectPerJob)) == nil {
			if o.current() {
				o.collect()
			}
		}
	})
	for wait := scrubFirst; ctxtime.Sleep(ctx, wait) == nil; wait = scrubEvery {
		if err := o.Blobs.Scrub(ctx); err != nil && ctx.Err() == nil {
			o.log.Warn("cannot verify the blob store", zap.Error(err))
		}
	}
}

// keepRepaired calls repair regularly until ctx ends.
func (o *outputs) keepRepaired(ctx context.Context, every time.Duration, jobs func() []*cluster.Job, has func(blobstore.File) bool) {
	var retries map[cluster.Blob]backoffState
	for ctxtime.Sleep(ctx, every) == nil {
		if o.current() {
			retries = o.repair(ctx, jobs(), has, retries)
		}
	}
}

// repair fetches the files of some jobs that this node lacks. It takes and returns the backoffs of those that fail.
func (o *outputs) repair(ctx context.Context, jobs []*cluster.Job, has func(blobstore.File) bool, before map[cluster.Blob]backoffState) map[cluster.Blob]backoffState {
	retries := map[cluster.Blob]backoffState{}
	ensure := func(id string, b cluster.Blob, of *cluster.Job) {
		last := before[b]
		switch {
		case has(blobstore.File(b)):
		case of != nil && o.dropped(id, b): // while the earlier files were copied
		case !last.due():
			retries[b] = last
		default:
			if err := o.copies.attempt(ctx, b.SHA256, func(ctx context.Context) error { return o.copy(ctx, of, b) }); err != nil {
				retries[b] = last.failed()
				if last.pause == 0 && ctx.Err() == nil {
					o.log.Warn("cannot copy a checkpoint, model or job file", zap.String("job", id), zap.Error(err))
				}
			}
		}
	}
	for _, t := range o.texts(jobs) {
		ensure(t.id, t.Blob, nil)
	}
	for _, j := range slices.Backward(jobs) {
		for _, b := range j.Blobs() {
			ensure(j.ID, b, j)
		}
	}
	return retries
}

// dropped reports whether a job no longer needs a file.
func (o *outputs) dropped(job string, b cluster.Blob) bool {
	j, err := o.job(job)
	return err != nil || !slices.Contains(j.Blobs(), b)
}

// copy fetches a file that a job refers to, or a text if j is nil. The leader records it if no coordinator has the job's file.
func (o *outputs) copy(ctx context.Context, j *cluster.Job, b cluster.Blob) error {
	if err := o.Blobs.Pin(blobstore.File(b)); err != nil {
		return err
	}
	err := o.Blobs.FetchFile(ctx, blobstore.File(b), o.sources(nil))
	if errors.Is(err, blobstore.ErrLost) && o.leads() && j != nil && !j.LacksModel() {
		_, refused := o.conf.Propose(&cluster.Lost{Job: j.ID, Blob: b})
		err = errors.Join(err, refused)
	}
	return err
}

// neededTextsLocked returns the hashes of the texts that a job, a search or a lease refers to.
func (o *outputs) neededTextsLocked(jobs []*cluster.Job) map[string]bool {
	needed := map[string]bool{}
	for _, t := range o.texts(jobs) {
		needed[t.SHA256] = true
	}
	maps.DeleteFunc(o.textLeases, func(_ string, l leased) bool { return time.Since(l.since) > leaseTime })
	for _, l := range o.textLeases {
		for _, f := range l.parts {
			needed[f.SHA256] = true
		}
	}
	return needed
}

// deleted reports whether a job was deleted lately. One that this node merely does not know may still arrive in its log.
func (o *outputs) deleted(id string) bool {
	return slices.ContainsFunc(read(o.node, (*cluster.State).Deleted), func(key string) bool { return strings.TrimSuffix(key, path.Ext(key)) == id })
}

// collect deletes the files that neither a job nor a lease refers to.
func (o *outputs) collect() {
	o.mu.Lock()
	defer o.mu.Unlock()
	jobs := o.allJobs()
	needed := o.neededTextsLocked(jobs)
	for _, j := range jobs {
		for _, b := range j.Blobs() {
			needed[b.SHA256] = true
			delete(o.leases, lease{hash: b.SHA256})
		}
	}
	for l, files := range o.leases {
		id := strings.TrimPrefix(l.job, batchLease)
		j, err := o.job(id)
		switch {
		case err == nil && refersTo(j, files.parts): // perhaps only since jobs was read, so the lease counts once more
			delete(o.leases, l)
		case time.Since(files.since) > leaseTime, err == nil && j.Phase == cluster.Succeeded && j.WeightsSHA != l.hash && j.Optimizer.SHA256 != l.hash, err != nil && o.deleted(id):
			delete(o.leases, l)
			continue
		}
		needed[l.hash] = true
		for _, f := range files.parts {
			needed[f.SHA256] = true
		}
	}
	o.copies.forget(func(key string) bool { return !blobstore.IsID(key) && !needed[key] })

	unneeded := slices.DeleteFunc(o.Blobs.Pinned(), func(hash string) bool { return needed[hash] })
	if err := o.Blobs.Unpin(unneeded...); err != nil {
		o.log.Warn("cannot delete a checkpoint or model", zap.Error(err))
	}
}
