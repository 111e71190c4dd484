package worker

import (
	"cmp"
	"fmt"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// position tells how far a training state has come. Of two states, the one with the higher
// position is ahead, and equal positions mean equal bits. So a cursor is not enough:
//
//   - Attempt counts the attempts at the step that were probes, or in which a gradient overflowed
//     its exponent. Each of them changes exponents, which are part of the state.
//   - Edition identifies the numerics that computed the state, because a checkpoint may come
//     from an older build (see lineage).
type position struct {
	Epoch, Step, Attempt, Edition int
}

// lineage returns the Edition of a state that a job of an edition computes from one at p. If p has
// another edition, the upper bits get a hash of p. They distinguish workers that continued
// from different checkpoints, and so have different states at the same cursor.
func (p position) lineage(edition int) int {
	const bits = 16
	if p.Edition%(1<<bits) == edition {
		return p.Edition
	}
	h := mix(mix(mix(uint64(p.Edition), uint64(p.Epoch)), uint64(p.Step)), uint64(p.Attempt))
	return int(1+h>>(64-bits+2))<<bits | edition // less than 1<<31
}

func (p position) compare(q position) int {
	return cmp.Or(cmp.Compare(p.Epoch, q.Epoch), cmp.Compare(p.Step, q.Step), cmp.Compare(p.Attempt, q.Attempt),
		cmp.Compare(p.Edition, q.Edition))
}

func (p position) cursor() *pb.Cursor {
	return &pb.Cursor{Epoch: int32(p.Epoch), Step: int64(p.Step)}
}

func (p position) String() string {
	if p.Attempt == 0 {
		return fmt.Sprintf("epoch %d step %d", p.Epoch, p.Step)
	}
	return fmt.Sprintf("epoch %d step %d attempt %d", p.Epoch, p.Step, p.Attempt)
}

func positionOf(c *pb.Cursor) position {
	return position{Epoch: int(c.GetEpoch()), Step: int(c.GetStep())}
}

// span is the length of a job.
type span struct {
	Epochs        int
	StepsPerEpoch int
	Steps         int // in the whole job; the last epoch may have fewer than StepsPerEpoch
	// RefitPass is the number of steps in one pass over the records of the refit; 0 if the job has none.
	RefitPass int
	// Refits means that the current epoch is the last, and has all remaining steps: see refit.go.
	Refits bool
}

// stepsIn returns the number of steps of an epoch.
func (s span) stepsIn(epoch int) int {
	if s.Refits {
		return s.Steps - epoch*s.StepsPerEpoch
	}
	return max(min(s.StepsPerEpoch, s.Steps-epoch*s.StepsPerEpoch), 0)
}

// globalStep returns the number of steps from the start of the job to p.
func (s span) globalStep(p position) int {
	if s.over(p) {
		return s.Steps
	}
	return min(p.Epoch*s.StepsPerEpoch+p.Step, s.Steps)
}

// over reports whether the job is done at p.
func (s span) over(p position) bool { return p.Epoch >= s.Epochs }
