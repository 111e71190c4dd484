package worker

import (
	"cmp"
	"context"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
)

// saver writes a job's checkpoints, and tracks the timings that determine when the next checkpoint is due. Only the
// goroutine that trains the job uses it.
type saver struct {
	*disk.Saver
	unsaved time.Duration // training time since the last checkpoint
	// pause is how long training was paused for the last checkpoint, or 0 if that is unknown.
	pause time.Duration
}

// start begins to write a checkpoint of the training state r. It returns as soon as training may modify the state
// again.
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

// These constants schedule checkpoints by elapsed time. They apply unless the job sets checkpoint.every.
const (
	// saveFactor is the minimum ratio of the training time between two regular checkpoints to the time that saving one
	// takes. It limits the cost of checkpoints to about 3% of the time.
	saveFactor = 33
	// minSaveInterval is the minimum time between two checkpoints within an epoch.
	minSaveInterval = time.Minute
	// maxUnsaved is the target for the most training time that a crash may lose. Checkpoints are saved at least this
	// often, unless they would then take more than 1/minSaveFactor of the total time.
	maxUnsaved    = 9 * time.Minute
	minSaveFactor = 10
	// minPause is the lowest cost that is assumed for a checkpoint. Even a tiny one is synced, uploaded and recorded in
	// the Raft log, which happens in the background and is not measured. Checkpoints are thus about a second apart, or
	// more.
	minPause = 30 * time.Millisecond
	// smallState is the size in bytes up to which saving a training state takes only milliseconds.
	smallState = 4 << 20
	// assumedDiskSpeed, in bytes per second, is used to estimate the duration of a checkpoint until one has been
	// measured.
	assumedDiskSpeed = 500 << 20
)

// checkpointDue reports whether to save a checkpoint now. The three durations are the training time since the last
// checkpoint, the time that one step takes, and the time that saving a checkpoint takes.
func checkpointDue(unsaved, step, pause time.Duration, epochEnded bool) bool {
	cheap := unsaved >= saveFactor*pause && (epochEnded || unsaved >= minSaveInterval)
	urgent := unsaved+step > maxUnsaved && unsaved >= minSaveFactor*pause
	return unsaved > 0 && (cheap || urgent)
}

func (g *generation) savesByTime() bool { return g.task.checkpointEvery == 0 }

// expectedPause estimates how much training time the next checkpoint will cost. The estimate includes hashing the file
// in the background, because that takes a core away from training.
func (s *saver) expectedPause(r *replica) time.Duration {
	assumed := time.Duration(float64(r.bytes) / assumedDiskSpeed * float64(time.Second))
	return max(cmp.Or(max(s.pause, s.Sealing()), assumed), minPause)
}

// checkpoint verifies that all ranks have the same training state, and then saves it.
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

// synced waits until the most recent checkpoint has been synced to disk.
func (g *generation) synced(ctx context.Context) error {
	defer g.reporter.work.allow(blobstore.ReadTime(g.replica.bytes))()
	return g.saver.Wait(ctx)
}
