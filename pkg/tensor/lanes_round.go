package tensor

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// Rounding quantizes the gradient of each lane with stochastic rounding, which is unbiased:
//
//	Int += (round(g*Scale) + r) >> RoundingBits, clipped to [-Limit, Limit]
//
// r is random, 0 <= r < 1<<RoundingBits. It depends on the stream of the lane, on Base and on
// the place of the element, so it does not matter who owns which lane.
type Rounding struct {
	Limit   int             // at most 1<<18
	Streams []philox.Stream // one per local lane
	Base    uint64          // the first block in the streams; there is one for 4096 elements
	// Deferred, if it is not nil, has a buffer per local lane. Operations then add round(g*Scale)
	// to that buffer and leave Int alone, for callers that choose the scale after seeing all lanes.
	Deferred [][]int32
}

// RoundingBits is the number of bits that Rounding drops.
const RoundingBits = 12

// The random numbers of a run of elements are a run of one table, from a random place on,
// plus a random number. To draw all of them anew would take longer than to compute many a
// gradient.
const (
	roundRun   = 4096
	roundTable = 1 << 16
)

// laneAdder adds the gradients of lanes to a Grad with integers, on any thread.
type laneAdder struct {
	*Grad
	table []uint32 // of random numbers, if lanes are rounded
}

func (e *Engine) adder(dst *Grad) laneAdder {
	if dst.Round != nil && dst.Round.Deferred == nil && e.roundTable == nil {
		e.roundTable = make([]uint32, roundTable+roundRun)
		copy(e.roundTable, e.pool.workers[0].words(len(e.roundTable), philox.New(0, philox.Round+1, 0, 0, 0), 0))
	}
	return laneAdder{dst, e.roundTable}
}

// add quantizes g, the gradient of a lane from element origin of the parameter on, and adds it to Int from element
// at on. Random numbers depend on origin, so a sparse gradient equals a dense one. It returns the maximum of top and
// the bits of |g|.
func (a laneAdder) add(w *worker, lane, origin, at int, g []float32, top uint32) uint32 {
	switch {
	case a.Round == nil:
		return w.quantize(a.Int[at:][:len(g)], g, a.Scale, top)
	case a.Round.Deferred != nil:
		return w.quantize(a.Round.Deferred[lane][at:][:len(g)], g, a.Scale, top)
	case w.fine == nil:
		w.fine = make([]int32, roundRun)
	}
	r := a.rounder(lane)
	for i := 0; i < len(g); i += roundRun {
		fine := w.fine[:min(roundRun, len(g)-i)]
		top = w.quantize(fine, g[i:][:len(fine)], a.Scale, top)
		r.round(w, origin+i, a.Int[at+i:], fine)
	}
	return top
}

// rounder rounds the gradient of one lane.
type rounder struct {
	laneAdder
	lane   int
	run    int // whose random numbers these are, or -1
	random [4]uint32
}

func (a laneAdder) rounder(lane int) rounder { return rounder{laneAdder: a, lane: lane, run: -1} }

// round adds fine, the gradient from element at on, to sums, a part of Int, and clears it.
func (r *rounder) round(w *worker, at int, sums, fine []int32) {
	for len(fine) > 0 {
		if r.run != at/roundRun {
			r.run, r.random = at/roundRun, r.Round.Streams[r.lane].Block(r.Round.Base+uint64(at/roundRun))
		}
		n := min(roundRun-at%roundRun, len(fine))
		v := w.resetVec(n)
		v.p, v.x, v.q, v.y = start(sums), start(sums), start(fine), start(fine)
		v.z, v.s0 = start(r.table[int(r.random[0]%roundTable)+at%roundRun:]), uint64(r.random[1])
		limit := float32(r.Round.Limit)
		v.s1, v.s2 = uint64(math.Float32bits(limit)), uint64(math.Float32bits(-limit))
		w.k.opRound(v)
		at, sums, fine = at+n, sums[n:], fine[n:]
	}
}
