package overlap

import (
	"math"
	"math/bits"
	"slices"
	"time"
)

const (
	// warmUp is the number of initial steps that are not measured. These steps compute slowly, so they hide more
	// communication than later steps can.
	warmUp = 2
	// trialSteps is the number of training steps that are timed for each way of grouping gradient buckets into
	// all-reduces. The ring uses some of these steps to choose its own algorithm for the new vector lengths.
	trialSteps = 4
	// giveUpFactor ends the search for the best number of gradient buckets per all-reduce early. If the wait for the
	// all-reduce exceeds the best wait so far by this factor, larger groups are not tried, because they would overlap
	// even less with the backward pass.
	giveUpFactor = 1.25
)

// trial searches for the grouping of buckets with which training steps wait least for the all-reduce. It runs a few
// steps with each candidate, and the ranks then exchange their wait times:
//
//	| warm-up | grouping 0 | grouping 1 | … | the last, or a clearly slower one | the best grouping …
//
// A grouping's score is the shortest wait of any rank in any of its steps. Longer waits are caused by stragglers, not
// by the grouping.
type trial struct {
	groupings []Grouping
	current   int // current is the index, in groupings, of the grouping of gradient buckets that the next step uses.
	steps     int // steps counts the steps recorded so far.
	over      bool
	rank      int
	// waits holds each rank's shortest wait with the current grouping, in microseconds. The entries of other ranks are
	// 0 until the slice is all-reduced.
	waits    []int32
	best     int // best is the index of the grouping of gradient buckets that has had the shortest wait so far.
	bestWait int32
}

func newTrial(groupings []Grouping, rank, ranks int) *trial {
	t := &trial{groupings: groupings, over: len(groupings) == 1, rank: rank, waits: make([]int32, ranks), bestWait: math.MaxInt32}
	t.waits[rank] = math.MaxInt32
	return t
}

// grouping returns which gradient buckets the next step all-reduces together.
func (t *trial) grouping() Grouping { return t.groupings[t.current] }

// record stores how long a training step waited for the all-reduce. It returns true once the current grouping of
// gradient buckets has been timed for enough steps. The caller must then all-reduce t.waits and call decide.
func (t *trial) record(waited time.Duration) bool {
	if t.over {
		return false
	}
	t.steps++
	if t.steps <= warmUp {
		return false
	}
	t.waits[t.rank] = int32(min(int64(t.waits[t.rank]), waited.Microseconds()))
	return (t.steps-warmUp)%trialSteps == 0
}

// decide selects the next grouping of gradient buckets to time, or ends the search and keeps the best one. All ranks
// have the same wait times by now, so they all make the same decision.
func (t *trial) decide() {
	wait := slices.Min(t.waits)
	if wait < t.bestWait {
		t.best, t.bestWait = t.current, wait
	}
	t.current++
	if t.current == len(t.groupings) || float64(wait) > giveUpFactor*float64(t.bestWait) {
		t.current, t.over = t.best, true
	}
	clear(t.waits)
	t.waits[t.rank] = math.MaxInt32
}

// TrialSteps returns the maximum number of steps that the ranks need to choose a grouping for the given number of
// buckets. It assumes that the buckets are of the same kind and adjacent in memory.
func TrialSteps(buckets int) int {
	// One grouping all-reduces every part separately, and the others use groups of 1, 2, 4 … buckets.
	groupings := 2 + bits.Len(uint(buckets-1))
	return warmUp + groupings*trialSteps
}
