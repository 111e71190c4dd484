package tune

import (
	"math"
	"slices"
)

// reduction is the reduction factor of successive halving: one trial in this many passes a rung.
const reduction = 3

// rungs returns the epochs after which bad trials stop: at most three.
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

// judge returns the first rung at which a trial stops, or 0 if it passes all that it has reached.
// decided is false as long as an earlier trial is on its way to one of them.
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
				continue // it never gets there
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
