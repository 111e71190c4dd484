package worker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The ring of a fed job takes only steps whose batches the coordinators have:
//
//	leader --Await--> rank 0 --all-gather--> the other ranks
//
// So all ranks wait between the same two steps, where they can save a checkpoint or leave. pkg/cluster/feed.go
// has the rules of the window, and feed_loader.go reads the batches.

// feedRetry is the pause after a failed call to the leader.
const feedRetry = 200 * time.Millisecond

// feedGate holds a generation back until its next batch is stored.
type feedGate struct {
	*generation
	loader  *fedLoader
	until   int // the global step before which the ranks ask again
	saves   saveBackoff
	failing time.Time // since when the leader has not answered; otherwise zero
}

// saveBackoff spaces the checkpoints that the leader asks for. Only those of rank 0 free the window, so while its
// disk is full, all ranks would otherwise save in vain between any two steps.
type saveBackoff struct {
	last  time.Time
	pause time.Duration // after last, in addition to pollInterval
}

// saved notes a checkpoint that has held up the training for cost.
func (b *saveBackoff) saved(now time.Time, cost time.Duration) {
	b.last = now
	b.pause = min(2*b.pause+max(pollInterval, cost), max(minSaveInterval, minSaveFactor*cost))
}

// succeeded notes that the last checkpoint was not in vain.
func (b *saveBackoff) succeeded() { b.pause = 0 }

func (b *saveBackoff) waits(now time.Time) bool { return now.Sub(b.last) < pollInterval+b.pause }

// await returns once the ring may take its next step, or with an error if a rank leaves.
func (g *feedGate) await(ctx, softStop context.Context) error {
	step := g.span().globalStep(g.replica.at)
	for step >= g.until {
		save, err := g.agreeOnSteps(ctx, softStop, step)
		if err != nil {
			return err
		}
		if !save {
			continue
		}

		g.saver.Forget() // this state may be on the disk, but only a new file is uploaded
		if err := g.checkpoint(ctx); err != nil {
			return err
		}
		g.saves.saved(time.Now(), g.saver.pause)
	}
	return nil
}

// agreeOnSteps tells all ranks one answer of the leader, and returns whether they save a checkpoint now.
func (g *feedGate) agreeOnSteps(ctx, softStop context.Context, step int) (save bool, err error) {
	defer g.times.Enter(g.times.Enter(timeline.Data))
	g.reporter.work.advance() // waiting for the client is not a stall

	var answer *pb.AwaitBatchesResponse
	if g.rank == 0 {
		if answer, err = g.ask(softStop, step); err != nil {
			return false, err
		}
	}
	leaves := context.Cause(softStop)
	all, err := g.allGather(ctx, uint64(answer.GetStored()), uint64(answer.GetUntil()), bit(answer.GetCheckpoint()), bit(leaves != nil))
	if err != nil {
		return false, err
	}
	if rank := slices.Index(all[3], 1); rank >= 0 && leaves == nil {
		leaves = &brokenError{err: fmt.Errorf("worker %s leaves at %s", g.members[rank].WorkerId, g.replica.at)}
	}

	g.loader.allow(int(all[0][0]))
	g.until = int(all[1][0])
	return all[2][0] == 1, leaves
}

// ask returns the leader's answer, or nil if there is no leader or a new order is on its way. If that lasts, the ring breaks.
func (g *feedGate) ask(ctx context.Context, step int) (*pb.AwaitBatchesResponse, error) {
	g.reporter.work.pause()
	defer g.reporter.work.resume()

	if !g.saver.Failed() || g.task.feed.Uploading() { // a copy in memory can replace the file
		g.saves.succeeded()
	}

	saving := g.saver.Busy() || g.task.feed.Uploading() || g.saves.waits(time.Now())
	answer, err := g.task.feed.Await(ctx, &pb.AwaitBatchesRequest{
		JobKey: g.task.job, Generation: g.assignment.Generation, Step: int64(step), LastSha256: g.replica.batches.Last.String(),
		BatchesSha256: g.replica.batches.All.String(), Saving: saving, ReadWaitMs: g.loader.waited.Milliseconds(),
	})
	g.loader.waited = 0
	if err != nil {
		g.failing = cmp.Or(g.failing, time.Now())
		if time.Since(g.failing) > feedTimeout {
			return nil, &brokenError{err: fmt.Errorf("ask the leader for the batch of step %d: %w", step+1, err)}
		}
		_ = ctxtime.Sleep(ctx, feedRetry) // the caller notices the end
		return nil, nil
	}

	g.failing = time.Time{}
	if !answer.Checkpoint {
		g.saves.succeeded()
	}
	answer.Checkpoint = answer.Checkpoint && !saving
	answer.Until = min(answer.Until, max(answer.Stored-minReadAhead, int64(step)+1)) // ask again before the reads run out
	return answer, nil
}

func bit(set bool) uint64 {
	if set {
		return 1
	}
	return 0
}
