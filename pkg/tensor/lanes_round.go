package tensor

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// Rounding quantizes the gradient of each lane (a fixed slice of the batch) with stochastic rounding, which is
// unbiased:
//
//	Int += (round(g*Scale) + r) >> RoundingBits, clipped to [-Limit, Limit]
//
// r is a random integer with 0 <= r < 1<<RoundingBits. It depends only on the lane's stream, on Base and on the index
// of the element, so the result does not depend on which worker computes the lane.
type Rounding struct {
	Limit   int             // Limit is the largest magnitude that a lane's rounded integers may have. It must be at most 1<<18.
	Streams []philox.Stream // Streams has one random stream per local lane.
	// Base is the index of the first block of random numbers to use in each stream. One block is used for every 4096
	// gradient elements.
	Base uint64
	// Deferred, if set, has one buffer per local lane (slice of the batch). Operations then add round(g*Scale) to that
	// lane's buffer and leave Int unchanged. This is for callers that choose the final scale after they have seen all
	// lanes.
	Deferred [][]int32
}

// RoundingBits is the number of bits that Rounding drops.
const RoundingBits = 12

// Generating a fresh random number for every element would often take longer than computing the gradient. Stochastic
// rounding therefore reads a fixed table of roundTable random numbers. Each run of roundRun elements starts at a random
// position in that table, and adds a random offset to the entries.
const (
	roundRun   = 4096
	roundTable = 1 << 16
)

// laneAdder quantizes per-lane gradients and adds them to an integer Grad. Any thread may use it.
type laneAdder struct {
	*Grad
	table []uint32 // table holds the random numbers for stochastic rounding.
}

func (e *Engine) adder(dst *Grad) laneAdder {
	if dst.Round != nil && dst.Round.Deferred == nil && e.roundTable == nil {
		e.roundTable = make([]uint32, roundTable+roundRun)
		copy(e.roundTable, e.pool.workers[0].words(len(e.roundTable), philox.New(0, philox.Round+1, 0, 0, 0), 0))
	}
	return laneAdder{dst, e.roundTable}
}

// add quantizes g, a piece of one lane's gradient, and adds it to the integer gradient Grad.Int. It returns the largest
// magnitude in g as float32 bits, or the last argument if that is greater.
//
// The argument "at" is the index in Grad.Int at which the piece starts, and "origin" is its index within the whole
// parameter. The random numbers depend only on the latter, so that a sparse gradient is rounded exactly like a dense
// one.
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

// rounder applies stochastic rounding to the gradient of one lane (slice of the batch).
type rounder struct {
	laneAdder
	lane int
	// run identifies the gradient elements for which the current random number was drawn. It is their index divided by
	// roundRun, or -1 before the first draw.
	run    int
	random [4]uint32
}

func (a laneAdder) rounder(lane int) rounder { return rounder{laneAdder: a, lane: lane, run: -1} }

// round stochastically rounds the full-precision integers in the last slice, adds them to sums, and clears that slice.
// The integer argument is the index of their first element within the whole parameter.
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
