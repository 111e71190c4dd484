package sessions

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// textRetry is the pause between two attempts to load a job's large job file and manifests.
const textRetry = time.Second

// assignedTexts caches the large job files and manifests ("texts") of the jobs that have workers, because assignments
// must include them. It loads them from the file store in the background. Its only user is the scheduling loop, which
// must not block on a disk or on another coordinator.
type assignedTexts struct {
	byKey   map[string]*textLoad
	loading sync.WaitGroup
}

type textLoad struct {
	job    atomic.Pointer[cluster.Job] // the job with its job file and manifests; nil until they are loaded
	cancel context.CancelFunc
}

// update takes what each worker should be doing, and starts loading the job files and manifests of the jobs that occur
// there. It evicts those of all other jobs.
func (t *assignedTexts) update(ctx context.Context, roles map[string]workerRole, load func(context.Context, *cluster.Job, *textLoad)) {
	needed := map[string]*textLoad{}
	for _, p := range roles {
		key := p.job.Key
		if p.job.Texts == (cluster.Texts{}) || needed[key] != nil {
			continue
		}
		needed[key] = t.byKey[key]
		if needed[key] == nil {
			ctx, cancel := context.WithCancel(ctx)
			into := &textLoad{cancel: cancel}
			needed[key] = into
			t.loading.Go(func() { load(ctx, p.job, into) })
		}
	}
	for key, old := range t.byKey {
		if needed[key] == nil {
			old.cancel()
		}
	}
	t.byKey = needed
}

// assignment returns the message that assigns j to a worker, or nil if j's job file and manifests are still loading. j
// must have been included in the last call of update.
func (t *assignedTexts) assignment(j *cluster.Job) *pb.Assignment {
	whole := j
	if load := t.byKey[j.Key]; load != nil {
		whole = load.job.Load()
		if whole == nil {
			return nil
		}
	}
	a := convert.ToAssignment(j)
	a.SpecYaml, a.TrainManifest, a.TestManifest, a.ValidationManifest = whole.Spec, whole.TrainManifest, whole.TestManifest, whole.ValidationManifest
	return a
}

// loadTexts loads a job's large job file and manifests, and retries until that succeeds or ctx is canceled. If the
// files are permanently lost, it marks the job as failed.
func (d *Dispatcher) loadTexts(ctx context.Context, j *cluster.Job, into *textLoad) {
	for first := true; first || ctxtime.Sleep(ctx, textRetry) == nil; first = false {
		whole, err := d.loadJob(ctx, j)
		now, gone := d.State.ByKey(j.Key)
		switch {
		case err == nil:
			into.job.Store(whole)
			d.Wake()
			return
		case gone != nil || ctx.Err() != nil:
		case errors.Is(err, filestore.ErrTextLost):
			// Ignore the error: the next attempt proposes the failure again.
			_, _ = d.propose(&cluster.Fail{Job: j.ID, Generation: now.Generation, Error: err.Error() + "; then resume this job"})
		case first:
			// Ignore the error: if this node has lost the leadership, the next leader adds the note.
			_, _ = d.propose(&cluster.Note{Job: j.ID, Worker: d.ID, Message: "waiting: " + err.Error()})
		}
	}
}
