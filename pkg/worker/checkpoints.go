package worker

import (
	"cmp"
	"context"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
)

// saver decides when the replica of a job is saved. Only the current generation uses it.
type saver struct {
	*disk.Saver
	unsaved time.Duration // training time since the last checkpoint
	pause   time.Duration // of training for it; 0 if unknown
}

// start saves the replica, and returns when it may change again.
func (s *saver) start(ctx context.Context, t *task, r *replica) error {
	return s.Start(ctx, r.at, func() (*checkpoint.State, error) {
		if r.beforeRefit(t.span) {
			return nil, nil
		}
		return viewOf(t, r)
	})
}

func viewOf(t *task, r *replica) (_ *checkpoint.State, err error) {
	defer panics.Catch(&err)
	return r.view(t)
}

// Unless a job sets checkpoint.every, it saves by time.
const (
	// saveFactor is how many times longer than a checkpoint the training before it takes: 3 % are spent on saving.
	saveFactor = 33
	// minSaveInterval is the least time between two checkpoints within an epoch.
	minSaveInterval = time.Minute
	// maxUnsaved is the work at risk, unless saving that often would take more than 1/minSaveFactor of the time.
	maxUnsaved    = 9 * time.Minute
	minSaveFactor = 10
	// smallState is the size up to which saving takes milliseconds, and is done after every epoch.
	smallState = 4 << 20
	// assumedDiskSpeed, in bytes per second, stands in for the first measurement.
	assumedDiskSpeed = 500 << 20
)

// checkpointDue reports whether to save now, given the training time since the last checkpoint, and how long
// a step and a checkpoint take.
func checkpointDue(unsaved, step, pause time.Duration, epochEnded bool) bool {
	cheap := unsaved >= saveFactor*pause && (epochEnded || unsaved >= minSaveInterval)
	urgent := unsaved+step > maxUnsaved && unsaved >= minSaveFactor*pause
	return unsaved > 0 && (cheap || urgent)
}

func (g *generation) savesByTime() bool     { return g.task.checkpointEvery == 0 }
func (g *generation) savesEveryEpoch() bool { return g.savesByTime() && g.replica.bytes <= smallState }

// expectedPause returns what the next checkpoint will cost. Hashing counts as a pause, because it takes a core from training.
func (s *saver) expectedPause(r *replica) time.Duration {
	return cmp.Or(max(s.pause, s.Sealing()), time.Duration(float64(r.bytes)/assumedDiskSpeed*float64(time.Second)))
}

// checkpoint saves the replica, after comparing it with those of the other ranks.
func (g *generation) checkpoint(ctx context.Context) error {
	defer g.times.Enter(g.times.Enter(timeline.Checkpoint))
	began := time.Now()
	if err := g.compareReplicas(ctx); err != nil {
		return err
	}
	if err := g.synced(ctx); err != nil {
		return err
	}
	if err := g.saver.start(ctx, g.task, g.replica); err != nil {
		return err
	}
	g.saver.unsaved, g.saver.pause = 0, time.Since(began)
	return nil
}

// synced waits until the last checkpoint is on the disk.
func (g *generation) synced(ctx context.Context) error {
	defer g.reporter.work.allow(blobstore.ReadTime(g.replica.bytes))()
	return g.saver.Wait(ctx)
}
