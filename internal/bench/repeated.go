package bench

import (
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench/cores"
)

// repeated combines several timed recordings (traces) of the same computation.
type repeated struct {
	fastest cores.Trace // fastest holds the shortest time of each part of each operation.
	seconds []float64   // seconds holds the total single-threaded time of each recording.
}

func (r *repeated) add(ops []cores.Op) {
	r.seconds = append(r.seconds, (&cores.Trace{Ops: ops}).Work())
	r.fastest.KeepFaster(ops)
}

// typicalLaps returns the simulated duration of each section of a typical step.
//
// Replaying a single recording would be too pessimistic, because one interrupted part would hold up all simulated
// threads. Replaying the shortest time of each part would be too optimistic. typicalLaps therefore replays the shortest
// times, and scales the result up to match the median recording.
func (r *repeated) typicalLaps() []time.Duration {
	laps, stretch := r.fastest.Laps(), Median(r.seconds)/r.fastest.Work()
	for i, lap := range laps {
		laps[i] = seconds(lap.Seconds() * stretch)
	}
	return laps
}
