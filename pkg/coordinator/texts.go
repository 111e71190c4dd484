package coordinator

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

// Large job files and manifests are in the file store, not in the state; see cluster.Texts.

const (
	// textPatience is how long an answer to a user waits for texts that only other coordinators have.
	textPatience = 5 * time.Second
	// textRetry is the pause between two attempts to read the texts for an assignment.
	textRetry = time.Second
)

// addSpec gives a job as users see it its job file, or a warning if that cannot be read.
func (c *Coordinator) addSpec(ctx context.Context, job *pb.Job, j *cluster.Job) {
	ctx, cancel := context.WithTimeout(ctx, textPatience)
	defer cancel()
	var err error
	if job.SpecYaml, err = c.files.Text(ctx, j.Spec, j.Texts.Spec); err != nil {
		job.Warnings = append(job.Warnings, err.Error())
	} else if len(job.SpecYaml) == 0 && j.Abridged() {
		job.Warnings = append(job.Warnings, "a worker has brought this job back without its large job file; `lockstep verify --show` reads that from the model")
	}
}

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

// update begins to load the texts for some places, and drops all others.
func (t *assignedTexts) update(ctx context.Context, places map[string]place, load func(context.Context, *cluster.Job, *textLoad)) {
	needed := map[string]*textLoad{}
	for _, p := range places {
		key := p.job.Key
		if p.job.Texts == (cluster.Texts{}) || needed[key] != nil {
			continue
		}
		if needed[key] = t.byKey[key]; needed[key] == nil {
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
		if whole = load.job.Load(); whole == nil {
			return nil
		}
	}
	a := convert.ToAssignment(j)
	a.SpecYaml, a.TrainManifest, a.TestManifest, a.ValidationManifest = whole.Spec, whole.TrainManifest, whole.TestManifest, whole.ValidationManifest
	return a
}

// loadTexts tries to read the texts of a job until ctx ends. It fails the job if they are lost.
func (l *leader) loadTexts(ctx context.Context, j *cluster.Job, into *textLoad) {
	for first := true; first || ctxtime.Sleep(ctx, textRetry) == nil; first = false {
		whole, err := l.c.files.LoadJob(ctx, j)
		now, gone := l.c.fsm.ByKey(j.Key)
		switch {
		case err == nil:
			into.job.Store(whole)
			l.wake()
			return
		case gone != nil || ctx.Err() != nil:
		case errors.Is(err, filestore.ErrTextLost):
			_, _ = l.c.propose(&cluster.Fail{Job: j.ID, Generation: now.Generation, Error: err.Error() + "; then resume this job"}) // or after the next attempt
		case first:
			_, _ = l.c.propose(&cluster.Note{Job: j.ID, Worker: l.c.conf.ID, Message: "waiting: " + err.Error()}) // or the next leader does
		}
	}
}
