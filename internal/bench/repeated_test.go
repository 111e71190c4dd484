package bench

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/bench/cores"
)

func TestTypicalLapsAddUpToTheMedianTrace(t *testing.T) {
	var clock time.Duration
	recorder := cores.NewRecorder(nil, func() time.Duration { return clock })
	r := repeated{fastest: cores.Trace{Threads: 1}}
	for _, laps := range [][2]time.Duration{{1, 5}, {5, 3}, {90, 4}} {
		recorder.Begin()
		clock += laps[0] * time.Second
		recorder.Lap()
		clock += laps[1] * time.Second
		r.add(recorder.End())
	}
	if diff := cmp.Diff([]time.Duration{2 * time.Second, 6 * time.Second}, r.typicalLaps()); diff != "" {
		t.Error(diff)
	}
}
