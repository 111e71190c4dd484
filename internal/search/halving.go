package search

import (
	"math"
	"slices"
)

// reduction is the reduction factor of successive halving: at each decision point, one in this many trials continues.
const reduction = 3

// rungs returns the epochs, at most three, after which successive halving stops bad trials.
func rungs(epochs int) []int {
	var out []int
	for n := (epochs + reduction - 1) / reduction; n >= 1 && n < epochs; n = (n + reduction - 1) / reduction {
		out = append(out, n)
		if n == 1 {
			break
		}
	}
	slices.Reverse(out)
	return out[max(0, len(out)-3):]
}

// judge applies successive halving to one trial. It returns the first rung (decision epoch) at which the trial must
// stop, or 0 if it passes all rungs that it has reached. decided is false while the answer depends on an earlier trial
// that has not reached such a rung yet.
func judge(trials []Trial, number int, rungs []int) (stop int, decided bool) {
	for _, rung := range rungs {
		if len(trials[number].Results) < rung {
			break
		}
		own := trials[number].bestOf(rung)
		better, reached := 0, 1
		for i := range trials[:number] {
			t := &trials[i]
			switch {
			case t.Stopped > 0 && t.Stopped < rung || (t.Done || t.ended) && len(t.Results) < rung:
				continue // This earlier trial ended before the decision epoch, so there is nothing to compare with.
			case len(t.Results) < rung:
				return 0, false
			}
			reached++
			if t.bestOf(rung) < own || math.IsNaN(own) {
				better++
			}
		}
		if reached >= reduction && better >= (reached+reduction-1)/reduction {
			return rung, true
		}
	}
	return 0, true
}
