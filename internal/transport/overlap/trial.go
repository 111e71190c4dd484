package overlap

import (
	"math"
	"math/bits"
	"slices"
	"time"
)

const (
	// warmUp is the number of steps before a trial. They compute slowly, and so hide more of the
	// ring than later steps can.
	warmUp = 2
	// trialSteps is the number of steps with each grouping. The ring needs some of them for its
	// own choice of how to sum vectors of a new length.
	trialSteps = 4
	// hopeless is the factor by which a grouping must wait longer than the best to end the trial. Larger
	// groups would hide even less.
	hopeless = 1.25
)

// trial finds the grouping with which steps wait least for the ring. After the steps of each grouping,
// the ranks exchange their waits:
//
//	| warm-up | grouping 0 | grouping 1 | … | the last, or a hopeless one | the best grouping …
//
// What counts for a grouping is the shortest wait of any rank in any of its steps. Longer waits
// are caused by slow ranks, not by the grouping.
type trial struct {
	groupings []Grouping
	current   int // the grouping of the next step
	steps     int // taken so far
	over      bool
	rank      int
	waits     []int32 // of the current grouping by rank, in microseconds; those of other ranks are 0 until summed
	best      int     // of the groupings so far
	bestWait  int32
}

func newTrial(groupings []Grouping, rank, ranks int) *trial {
	t := &trial{groupings: groupings, over: len(groupings) == 1, rank: rank, waits: make([]int32, ranks), bestWait: math.MaxInt32}
	t.waits[rank] = math.MaxInt32
	return t
}

// grouping returns the grouping of the next step.
func (t *trial) grouping() Grouping { return t.groupings[t.current] }

// record notes how long a step waited. It reports true after the last step of a grouping: the
// caller then sums waits over the ranks and calls decide.
func (t *trial) record(waited time.Duration) bool {
	if t.over {
		return false
	}
	if t.steps++; t.steps <= warmUp {
		return false
	}
	t.waits[t.rank] = int32(min(int64(t.waits[t.rank]), waited.Microseconds()))
	return (t.steps-warmUp)%trialSteps == 0
}

// decide goes on to the next grouping, or ends the trial. All ranks have the same waits by now, so they do the same.
func (t *trial) decide() {
	wait := slices.Min(t.waits)
	if wait < t.bestWait {
		t.best, t.bestWait = t.current, wait
	}
	if t.current++; t.current == len(t.groupings) || float64(wait) > hopeless*float64(t.bestWait) {
		t.current, t.over = t.best, true
	}
	clear(t.waits)
	t.waits[t.rank] = math.MaxInt32
}

// TrialSteps returns the number of steps within which the ranks choose the grouping of some buckets, if those are adjacent and alike.
func TrialSteps(buckets int) int {
	groupings := 2 + bits.Len(uint(buckets-1)) // every part by itself, and groups of 1, 2, 4 … buckets
	return warmUp + groupings*trialSteps
}
