package tensor

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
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

// rounder adds the gradient of one lane, which is in fine, to dst. It leaves zeros in fine.
type rounder struct {
	table []uint32
	fine  []int32
	lane  Grad // what operations add the gradient of the lane to
	dst   *Grad
	index int // of the lane
	n     int
	step  int // elements of a part
}

// apart returns a Grad for local lane i alone, whose n elements are zero. addRounded adds them
// to dst. With Rounding.Deferred they are the lane's buffer, and stay there.
func (e *Engine) apart(dst *Grad, n, i int) *Grad {
	r := &e.rounder
	if lanes := dst.Round.Deferred; lanes != nil {
		r.lane = Grad{Int: lanes[i][:n], Scale: dst.Scale, Max: dst.Max[i : i+1]}
		return &r.lane
	}
	if r.table == nil {
		r.table = make([]uint32, roundTable+roundRun)
		copy(r.table, e.pool.workers[0].words(len(r.table), philox.New(0, philox.Round+1, 0, 0, 0), 0))
	}
	if len(r.fine) < n {
		r.fine = make([]int32, n)
	}
	r.lane = Grad{Int: r.fine[:n], Scale: dst.Scale, Max: dst.Max[i : i+1]}
	return &r.lane
}

func (e *Engine) addRounded(dst *Grad, n, i int) {
	if dst.Round.Deferred != nil {
		return
	}
	r := &e.rounder
	r.dst, r.n, r.index = dst, n, i
	parts := partsOf(n, e.k.eachPart, e.threads)
	r.step = (n/parts + roundRun) / roundRun * roundRun
	e.pool.run(r, (n+r.step-1)/r.step)
	r.dst = nil
}

func (r *rounder) part(w *worker, i int) {
	r.round(w, r.dst, r.index, i*r.step, r.dst.Int[i*r.step:], r.fine[i*r.step:min((i+1)*r.step, r.n)])
}

// round adds fine, the gradient of a lane from element at on, to sums, a part of dst.Int, and
// clears it.
func (r *rounder) round(w *worker, dst *Grad, lane, at int, sums, fine []int32) {
	for len(fine) > 0 {
		random := dst.Round.Streams[lane].Block(dst.Round.Base + uint64(at/roundRun))
		n := min(roundRun-at%roundRun, len(fine))
		v := w.resetVec(n)
		v.p, v.x, v.q, v.y = start(sums), start(sums), start(fine), start(fine)
		v.z, v.s0 = start(r.table[int(random[0]%roundTable)+at%roundRun:]), uint64(random[1])
		limit := float32(dst.Round.Limit)
		v.s1, v.s2 = uint64(math.Float32bits(limit)), uint64(math.Float32bits(-limit))
		w.k.opRound(v)
		at, sums, fine = at+n, sums[n:], fine[n:]
	}
}
