//go:build linux

package main

import (
	"context"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/bench/cores"
)

// On the test bed one thread gets the whole quota, as if all code were divided evenly among the cores.
// This file simulates, in this process and without dilation, by how much it is not.

// threadLoss returns the time that one of some workers computes in a step on all its cores, over an even division of that work.
// alone is the time of that even division: what the test bed would show if throttling cost nothing.
func (s *sample) threadLoss(ctx context.Context, workers int) (loss, alone float64, err error) {
	const runs = 2
	step, err := cores.Open(ctx, s.short, workers)
	if err != nil {
		return 0, 0, err
	}
	defer step.Close()
	if n := step.Batch.Len(); n < s.short.Spec.GlobalBatch/workers && s.short.Plan.LocalSteps() == 0 {
		return 0, 0, fmt.Errorf("the simulated step of one of %d workers has only %d records", workers, n)
	}
	if onSlowLinks(s.full) { // an all-gather would take longer than it saves
		step.MuonRanks = 1
	}
	one, all := &cores.Timing{Trace: cores.Trace{Threads: 1}}, &cores.Timing{Trace: cores.Trace{Threads: s.cores}}
	if err := step.Time(ctx, []*cores.Timing{one, all}, runs, func(int) {}); err != nil {
		return 0, 0, err
	}
	alone = min(one.Work(), all.Work())
	loss = float64(s.cores) / all.Simulate(alone).SimulatedSpeedup
	if b := step.Batch; s.length > 0 { // as for records of the mean length
		alone *= s.length * float64(b.Len()) / float64(b.Inputs[0].Offsets[b.Len()])
	}
	return loss, alone / float64(s.cores*max(s.short.Plan.LocalSteps(), 1)), nil
}
