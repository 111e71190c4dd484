package worker

import (
	"cmp"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/number"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// position describes how far a training state has advanced. The state with the higher position is ahead, and two states
// with equal positions are bit-identical. To guarantee that, a position needs two fields besides the epoch and the
// step:
//
//   - Attempt counts the changes of the state that did not advance the step. One such change is an
//     adjustment of the scale of the integer gradients, either initially or after an overflow. Another is
//     the switch to the final retraining on all records (data.refit).
//   - Edition identifies the numerics version that computed the state, because a checkpoint may
//     come from an older build (see lineage).
type position struct {
	Epoch, Step, Attempt, Edition int
}

// lineage returns the value of the Edition field after training has continued from this position with the given edition
// (numerics version).
//
// If the edition changes here, the upper bits of the result hold a hash of the position. Workers that switched editions
// at different checkpoints have different states at the same step, and the hash tells those states apart.
func (p position) lineage(edition int) int {
	const bits = 16
	if p.Edition%(1<<bits) == edition {
		return p.Edition
	}
	h := mix(mix(mix(uint64(p.Edition), uint64(p.Epoch)), uint64(p.Step)), uint64(p.Attempt))
	return int(1+h>>(64-bits+2))<<bits | edition // The result is below 1<<31, so it fits into an int32.
}

func (p position) compare(q position) int {
	return cmp.Or(cmp.Compare(p.Epoch, q.Epoch), cmp.Compare(p.Step, q.Step), cmp.Compare(p.Attempt, q.Attempt),
		cmp.Compare(p.Edition, q.Edition))
}

func (p position) cursor() *pb.Cursor {
	return &pb.Cursor{Epoch: int32(p.Epoch), Step: int64(p.Step)}
}

func (p position) String() string {
	at := number.Position(int64(p.Epoch), int64(p.Step))
	if p.Attempt == 0 {
		return at
	}
	return fmt.Sprintf("%s attempt %d", at, p.Attempt)
}

func positionOf(c *pb.Cursor) position {
	return position{Epoch: int(c.GetEpoch()), Step: int(c.GetStep())}
}

// span describes the length of a job in epochs and steps.
type span struct {
	Epochs        int
	StepsPerEpoch int
	// Steps is the total number of steps. The last epoch may have fewer than StepsPerEpoch.
	Steps int
	// RefitPass is the number of steps in one pass over all records, for a job that retrains on them at the end
	// (data.refit). It is 0 for other jobs.
	RefitPass int
	// Refits is true once the job retrains on all records (data.refit). All remaining steps then count as part of the
	// current epoch.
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

// over reports whether a job has finished its last epoch once it has reached position p.
func (s span) over(p position) bool { return p.Epoch >= s.Epochs }
