package sessions

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// textRetry is the pause between two attempts to read the texts for an assignment.
const textRetry = time.Second

// assignedTexts holds the stored texts of the jobs that have workers. It reads them in the background, because the
// leader's loop, its only user, must not wait for a disk or another coordinator.
type assignedTexts struct {
	byKey   map[string]*textLoad
	loading sync.WaitGroup
}

type textLoad struct {
	job    atomic.Pointer[cluster.Job] // with its texts; nil until they are read
	cancel context.CancelFunc
}

// update begins to load the texts for the jobs of some roles, and drops all others.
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

// assignment returns the assignment of a job that the last update has seen, or nil if its texts are not read yet.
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

// loadTexts tries to read the texts of a job until ctx ends. It fails the job if they are lost.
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
			_, _ = d.propose(&cluster.Fail{Job: j.ID, Generation: now.Generation, Error: err.Error() + "; then resume this job"}) // or after the next attempt
		case first:
			_, _ = d.propose(&cluster.Note{Job: j.ID, Worker: d.ID, Message: "waiting: " + err.Error()}) // or the next leader does
		}
	}
}
