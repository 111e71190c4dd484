package overlap

import (
	"math"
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
)

// trial finds the grouping with which steps wait least for the ring:
//
//	| warm-up | grouping 0 | grouping 1 | … | ranks exchange their waits | the best grouping …
//
// What counts for a grouping is the shortest wait of any rank in any of its steps. Longer waits
// are caused by slow ranks, not by the grouping.
type trial struct {
	groupings []Grouping
	current   int // the grouping of the next step
	steps     int // taken so far
	over      bool
	waits     []int32 // (ranks, groupings) in microseconds; those of other ranks are 0 until summed
	own       []int32 // this rank's row of waits
}

func newTrial(groupings []Grouping, rank, ranks int) *trial {
	n := len(groupings)
	t := &trial{groupings: groupings, over: n == 1, waits: make([]int32, ranks*n)}
	t.own = t.waits[rank*n:][:n]
	for i := range t.own {
		t.own[i] = math.MaxInt32
	}
	return t
}

// grouping returns the grouping of the next step.
func (t *trial) grouping() Grouping { return t.groupings[t.current] }

// record notes how long a step waited. It reports true when all groupings have been tried: the
// caller then sums waits over the ranks and calls decide.
func (t *trial) record(waited time.Duration) bool {
	if t.over {
		return false
	}
	if t.steps++; t.steps <= warmUp {
		return false
	}
	t.own[t.current] = int32(min(int64(t.own[t.current]), waited.Microseconds()))
	next := (t.steps - warmUp) / trialSteps
	if next == len(t.groupings) {
		return true
	}
	t.current = next
	return false
}

// decide ends the trial. All ranks have the same waits by now, so they choose the same grouping.
func (t *trial) decide() {
	t.current, t.over = slices.Index(t.waits, slices.Min(t.waits))%len(t.groupings), true
}
