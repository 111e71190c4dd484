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

// In a fed job, the client uploads the batches to the coordinators while the job trains. The ranks may take a step only
// once its batch has been stored. Rank 0 asks the leader how far they may go, and passes the answer on:
//
//	leader --Await--> rank 0 --all-gather--> the other ranks
//
// All ranks therefore wait between the same two steps, where they can save a checkpoint or leave the ring.
// internal/cluster/feed.go decides which batches the coordinators keep, and feed_loader.go reads them.

// feedRetry is the delay before a failed request to the leader is retried.
const feedRetry = 200 * time.Millisecond

// feedGate pauses training until the client has uploaded the next batch to the coordinators.
type feedGate struct {
	*generation
	loader *fedLoader
	// until is the first step, counted from the start of the job, that the ranks may not take without asking the leader
	// again.
	until int
	saves saveBackoff
	// failing is the time at which the current run of failed requests to the leader began. It is zero if the last
	// request succeeded.
	failing time.Time
}

// saveBackoff limits how often the ranks save a checkpoint at the leader's request.
//
// The leader requests checkpoints because it can discard the batches that a client has sent only after rank 0 has
// uploaded a checkpoint. If rank 0's disk is full, that may never happen. Without a backoff, all ranks would then save
// a useless checkpoint after every step.
type saveBackoff struct {
	last time.Time
	// pause is how long to wait after the last checkpoint, in addition to pollInterval.
	pause time.Duration
}

// saved records that a checkpoint was written, and increases the backoff. cost is how long the checkpoint paused
// training.
func (b *saveBackoff) saved(now time.Time, cost time.Duration) {
	b.last = now
	b.pause = min(2*b.pause+max(pollInterval, cost), max(minSaveInterval, minSaveFactor*cost))
}

// succeeded resets the backoff. It is called once a checkpoint has been written or is being uploaded, or the leader no
// longer requests one.
func (b *saveBackoff) succeeded() { b.pause = 0 }

func (b *saveBackoff) waits(now time.Time) bool { return now.Sub(b.last) < pollInterval+b.pause }

// await blocks until the batch for the next step is available, and saves any checkpoints that the leader requests
// meanwhile. It returns an error if a rank leaves the ring.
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

		// Write the checkpoint even if this state is already on disk, because only a newly written checkpoint is
		// uploaded.
		g.saver.Forget()
		if err := g.checkpoint(ctx); err != nil {
			return err
		}
		g.saves.saved(time.Now(), g.saver.pause)
	}
	return nil
}

// agreeOnSteps has rank 0 ask the leader which batches are available, and shares the reply with all ranks. It returns
// true if the ranks must save a checkpoint now.
func (g *feedGate) agreeOnSteps(ctx, softStop context.Context, step int) (save bool, err error) {
	defer g.times.Enter(g.times.Enter(timeline.Data))
	g.reporter.work.advance() // Report progress to the watchdog, because waiting for the client's batches is not a hang.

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
		leaves = &brokenError{err: fmt.Errorf("training was interrupted, because worker %s is leaving the job at %s",
			g.members[rank].WorkerId, g.replica.at)}
	}

	g.loader.allow(int(all[0][0]))
	g.until = int(all[1][0])
	return all[2][0] == 1, leaves
}

// ask asks the leader which batches are available. It returns a nil reply if the request fails, as happens during an
// election or while a new assignment is on its way. If requests keep failing for feedTimeout, ask returns a
// brokenError.
func (g *feedGate) ask(ctx context.Context, step int) (*pb.AwaitBatchesResponse, error) {
	g.reporter.work.pause()
	defer g.reporter.work.resume()

	// Reset the checkpoint backoff if the last checkpoint was written or is being uploaded. An upload can be under way
	// even after a failed write, because a copy in memory is then sent instead of the file.
	if !g.saver.Failed() || g.task.feed.Uploading() {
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
			return nil, &brokenError{err: fmt.Errorf("cannot ask the leader for the batch of step %d: %w", step+1, err)}
		}
		_ = ctxtime.Sleep(ctx, feedRetry) // Ignore the error: the caller checks for cancellation itself.
		return nil, nil
	}

	g.failing = time.Time{}
	if !answer.Checkpoint {
		g.saves.succeeded()
	}
	answer.Checkpoint = answer.Checkpoint && !saving
	// Ask the leader again a few steps before the stored batches run out, so that prefetching can continue.
	answer.Until = min(answer.Until, max(answer.Stored-minReadAhead, int64(step)+1))
	return answer, nil
}

func bit(set bool) uint64 {
	if set {
		return 1
	}
	return 0
}
