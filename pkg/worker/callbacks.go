package worker

import (
	"context"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// A client can ask the job to pause for a callback after certain steps within an epoch. Whether a callback is due
// depends only on the step number. All ranks therefore pause between the same two steps, even after the ring has been
// rebuilt. The last step of an epoch has no callback of its own, because the callback at the end of the epoch replaces
// it.

// remainingRecords is the name of the tensor that lists the training records that the current epoch has not used yet.
// The client receives it if it sets StepCallbacks.with_order.
const remainingRecords = "lockstep.remaining_records"

// callbackDue reports whether the client has requested a callback after the step that just finished. With local steps,
// the job runs a round of several steps between two all-reduces. callbackDue then checks every step of the round that
// just finished.
func (g *generation) callbackDue() bool {
	wanted, r := g.assignment.StepCallbacks, g.replica
	if wanted == nil || r.at.Step == 0 || r.refitSteps() > 0 {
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

// callBack offers the current results to the client and waits for its decision. If the client stops the job, callBack
// ends the epoch early and returns true.
func (g *generation) callBack(ctx, softStop context.Context) (ended bool, err error) {
	result, began := g.trainedResult().message(g.task.metrics), time.Now()
	result.Partial = true
	stop, err := g.awaitClient(ctx, softStop, result)
	if err != nil {
		return false, err
	}

	// Exclude the wait from the throughput and from the duration of the epoch.
	g.reporter.waited()
	if !g.epochBegan.IsZero() {
		g.epochBegan = g.epochBegan.Add(time.Since(began))
	}
	if !stop {
		return false, nil
	}
	return true, g.endEpoch(ctx, softStop, true)
}

// recordsFrom lists the training records that the epoch will use from the given position onward. Each record is
// identified by its index in the original data files.
func recordsFrom(sampler *shard.Sampler, m *shard.Manifest, at position) []int32 {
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
