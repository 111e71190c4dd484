package cost

import (
	"math"
	"testing"
)

func TestEveryWorkerRepeatsASharedPrefix(t *testing.T) {
	// At the typical speed, each pass takes 1 s for the prefix, and 1 s for each of the 8 lanes.
	j := Job{Lanes: 8, Forward: 9 * TypicalSpeed, Backward: 9 * TypicalSpeed, Prefix: Prefix{Forward: TypicalSpeed, Backward: TypicalSpeed, Bytes: 1}}
	for workers, want := range map[int]float64{1: 18, 2: 10, 8: 4} {
		if got := j.Step(make([]Worker, workers), Link{}).Compute; math.Abs(got-want) > 1e-6 {
			t.Errorf("%d workers compute for %v s, want %v", workers, got, want)
		}
		if got := j.PartWithPrefix(1/float64(workers)).Step(make([]Worker, 1), Link{}).Compute; math.Abs(got-want) > 1e-6 {
			t.Errorf("the part of one of %d workers takes %v s, want %v", workers, got, want)
		}
	}

	// The link sends 1 GB in a second.
	wait := func() float64 { return j.Step(make([]Worker, 2), Link{BitsPerSecond: 8e9}).Wait }
	before := wait()
	j.Prefix.Bytes = 1e9
	if got := wait() - before; math.Abs(got-1) > 0.01 {
		t.Errorf("1 GB of keys and values adds %v s, want 1", got)
	}
	j.Bytes = 3e9
	if got := wait() - before; math.Abs(got-3) > 0.01 {
		t.Errorf("with a gradient of 3 GB, of which the backward pass of the prefix hides 1, the traffic adds %v s, want 3", got)
	}
}
