package cost

import (
	"math"
	"slices"
	"testing"
)

func TestOnlyTheLastPassHidesTheAllReduce(t *testing.T) {
	// A worker computes for 3 s, of which the backward pass takes 2 s. The all-reduce takes 1 s.
	j, workers, link := Job{Lanes: 2, Forward: 2 * TypicalSpeed, Backward: 4 * TypicalSpeed, Bytes: 125e6}, make([]Worker, 2), Link{BitsPerSecond: 1e9}
	hidden := j.Step(workers, link).Wait
	for lastPass, want := range map[float64]float64{1: 0, 0.5: 0, 0.25: 0.5, 0.125: 0.75} {
		j.LastPass = lastPass
		if got := j.Step(workers, link).Wait - hidden; math.Abs(got-want) > 0.02 {
			t.Errorf("with a last pass of %g, a step waits %.2f s longer, want %.2f s", lastPass, got, want)
		}
	}
}

func TestFewQuantizedGradientsLeaveTheThreadsEfficient(t *testing.T) {
	workers := slices.Repeat([]Worker{{Threads: 16}}, 2)
	plain := Job{Lanes: 2, Forward: 1e12, Backward: 1e12, Bytes: 1e6}
	all, few := plain, plain
	all.Packed, few.Packed, few.FewGradients = 1e6, 1e6, true

	compute := func(j Job) float64 { return j.Step(workers, Link{}).Compute }
	if compute(few) != compute(plain) || compute(all) <= compute(plain) {
		t.Errorf("a step computes for %g s, with quantized gradients for %g s, and with few of them for %g s", compute(plain), compute(all), compute(few))
	}
}
