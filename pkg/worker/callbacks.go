package worker

import (
	"context"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// A callback within an epoch is due by the position alone, so all ranks wait between the same two steps, and so does
// a later generation. The callback after an epoch stands in for that of its last step.

// remainingRecords names the tensor of StepCallbacks.with_order.
const remainingRecords = "lockstep.remaining_records"

// callbackDue reports whether the client wants to see the last step, or one of the last round.
func (g *generation) callbackDue() bool {
	wanted, r := g.assignment.StepCallbacks, g.replica
	if wanted == nil || g.withRelease08 || r.at.Step == 0 || r.refitSteps() > 0 {
		return false
	}

	done := int64(g.task.span.globalStep(r.at)) + wanted.Offset
	before := done - int64(min(max(g.task.localSteps, 1), r.at.Step))
	for _, every := range wanted.Every {
		if done/every > before/every {
			return true
		}
	}
	return false
}

// callBack shows the last step to the client, and ends the job if that says so.
func (g *generation) callBack(ctx, softStop context.Context) (ended bool, err error) {
	result, began := g.trainedResult().message(g.task.metrics), time.Now()
	result.Partial = true
	stop, err := g.awaitClient(ctx, softStop, result)
	if err != nil {
		return false, err
	}

	g.reporter.waited()
	if !g.epochBegan.IsZero() {
		g.epochBegan = g.epochBegan.Add(time.Since(began))
	}
	if !stop {
		return false, nil
	}
	return true, g.endEpoch(ctx, softStop, true)
}

// recordsFrom returns the training records of an epoch from a position on, by their places in the files.
func recordsFrom(sampler *shard.Dealer, m *shard.Manifest, at position) []int32 {
	var all []int32
	var own []int64
	for step := at.Step; step < sampler.StepsPerEpoch(); step++ {
		for lane := range sampler.Lanes() {
			own = sampler.MicroBatch(own, at.Epoch, step, lane)
			for _, record := range own {
				all = append(all, int32(m.FileIndex(record)))
			}
		}
	}
	return all
}
