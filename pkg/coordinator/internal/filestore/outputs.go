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
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

const (
	// leaseTime is how long a new file is kept although no job refers to it, because the commit that adds the reference
	// may still be in progress.
	leaseTime = time.Hour
	// maxLeases limits the number of stored but uncommitted files per job, so that failing commits cannot fill the
	// store.
	maxLeases = 4
	// inspectEvery is how often the files of all jobs are checked for presence on disk. Between these checks, a node
	// repairs only the files of recent jobs, and only those that the store already knows to be missing.
	inspectEvery = time.Minute
	// collectPerJob is how much each archived job lengthens the pause between two garbage collections. A collection
	// visits every job, so this keeps the pause many times longer than the collection itself.
	collectPerJob = 250 * time.Microsecond
	// scrubEvery is how often the checksums of all stored files are verified. scrubFirst is the delay before the first
	// verification.
	scrubEvery, scrubFirst = 24 * time.Hour, 10 * time.Minute
)

// outputs manages the checkpoints, models, large job files and manifests in this node's blob store. It fetches the
// files that the replicated state refers to, and deletes the others.
//
// A file is pinned (protected from eviction) before it is committed. It stays pinned as long as a job refers to it or a
// lease protects it.
type outputs struct {
	*node
	beforeCollect func() error // beforeCollect may be nil; see Store.BeforeCollect.

	mu     sync.Mutex // mu guards the leases. It also keeps a file from being deleted while it is being pinned.
	leases map[lease]leased
	// textLeases protect large job files and manifests from deletion until they are committed. Other leases end as soon
	// as a job refers to their file, but these end only by expiring. The reason is that jobs share identical files: the
	// job that refers to a file may be deleted while another job with the same file is still being committed.
	textLeases map[string]leased
}

// lease identifies a file that is protected from deletion until its job refers to it in the replicated state. job is ""
// for files that were already pinned when this process started.
type lease struct{ job, hash string }

// leased holds the start time of a lease, and the stored files that the lease protects from deletion.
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

// pin protects the given parts of a job's file from eviction. Unless the job already refers to them, it also takes a
// lease, which protects them from garbage collection. If the job then has more than maxLeases leases, the oldest is
// dropped.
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

// pinTexts pins files and adds them to the named lease, which protects them from deletion for another leaseTime.
func (o *outputs) pinTexts(name string, files []blobstore.File) (err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.textLeases[name] = leased{time.Now(), append(o.textLeases[name].parts, files...)}
	for _, f := range files {
		err = cmp.Or(err, o.Blobs.Pin(f))
	}
	return err
}

// refersTo reports whether j refers to every one of the given files.
func refersTo(j *cluster.Job, files []blobstore.File) bool {
	needed := j.Blobs()
	return !slices.ContainsFunc(files, func(f blobstore.File) bool { return !slices.Contains(needed, cluster.Blob(f)) })
}

// run fetches missing files, deletes unneeded ones, and verifies checksums in the background, until ctx ends.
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

// keepRepaired regularly fetches the files of jobs that this node lacks, until ctx ends.
func (o *outputs) keepRepaired(ctx context.Context, every time.Duration, jobs func() []*cluster.Job, has func(blobstore.File) bool) {
	var retries map[cluster.Blob]backoffState
	for ctxtime.Sleep(ctx, every) == nil {
		if o.current() {
			retries = o.repair(ctx, jobs(), has, retries)
		}
	}
}

// repair fetches the files of the given jobs that this node lacks. The last argument holds the backoff of each file
// that failed in the previous call, and the result holds the backoffs for the next call.
func (o *outputs) repair(ctx context.Context, jobs []*cluster.Job, has func(blobstore.File) bool, before map[cluster.Blob]backoffState) map[cluster.Blob]backoffState {
	retries := map[cluster.Blob]backoffState{}
	ensure := func(id string, b cluster.Blob, of *cluster.Job) {
		last := before[b]
		switch {
		case has(blobstore.File(b)):
		case of != nil && o.dropped(id, b): // The job may have dropped this file while the earlier files were being copied.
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

// copy fetches and pins a file of the job j. For a large job file or manifest, j is nil. If no coordinator has the
// job's file and this node is the leader, copy records the loss in Raft.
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

// neededTextsLocked returns the hashes of the large job files and manifests that must be kept, because the replicated
// state refers to them or a lease protects them. It also drops their expired leases.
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

// deleted reports whether a job is known to have been deleted recently. A job that is merely absent from this node's
// state does not count, because its log entry may still arrive.
func (o *outputs) deleted(id string) bool {
	return slices.ContainsFunc(read(o.node, (*cluster.State).Deleted), func(key string) bool { return strings.TrimSuffix(key, path.Ext(key)) == id })
}

// collect deletes the pinned files that no job refers to and no lease protects.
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
	// End the leases that are no longer needed, and keep the files of the others.
	for l, files := range o.leases {
		id := strings.TrimPrefix(l.job, batchLease)
		j, err := o.job(id)
		switch {
		// The job now refers to the files, so the lease can end. Keep the files in this round anyway, because the job
		// may have gained the reference after the list of jobs was read above.
		case err == nil && refersTo(j, files.parts):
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

	if o.beforeCollect != nil {
		if err := o.beforeCollect(); err != nil {
			o.log.Warn("cannot delete old checkpoints and models yet, so they are kept for now", zap.Error(err))
			return
		}
	}
	unneeded := slices.DeleteFunc(o.Blobs.Pinned(), func(hash string) bool { return needed[hash] })
	if err := o.Blobs.Unpin(unneeded...); err != nil {
		o.log.Warn("cannot delete a checkpoint or model", zap.Error(err))
	}
}
