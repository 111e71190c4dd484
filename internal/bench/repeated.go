package bench

import (
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench/cores"
)

// repeated holds several traces of the same work.
type repeated struct {
	fastest cores.Trace // the shortest time of each part
	seconds []float64   // of each trace on one thread
}

func (r *repeated) add(ops []cores.Op) {
	r.seconds = append(r.seconds, (&cores.Trace{Ops: ops}).Work())
	r.fastest.KeepFaster(ops)
}

// typicalLaps returns the laps of the median trace. No real step has the shortest time in every part, but in a replay
// one interrupted part would hold up all threads. So the shortest times are replayed, and then stretched evenly.
func (r *repeated) typicalLaps() []time.Duration {
	laps, stretch := r.fastest.Laps(), Median(r.seconds)/r.fastest.Work()
	for i, lap := range laps {
		laps[i] = seconds(lap.Seconds() * stretch)
	}
	return laps
}
