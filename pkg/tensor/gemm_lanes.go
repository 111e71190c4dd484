package tensor

import "math"

// Grad adds up the gradient of one parameter over lanes. One of Float and Int is set; with
// neither nothing is computed.
//
//	fast   Float += g, the local lanes merged into one chain
//	exact  Int   += round(g*Scale) for each lane by itself, to nearest, ties to
//	       even; a product outside of int32 counts as -2^31
//
// The integers of lanes may be added in any order, so it does not matter who
// owns which lane.
type Grad struct {
	Float []float32
	Int   []int32
	Scale float32 // exact: a power of two
	// Max has one element per local lane, which is raised to max|g| of the lane. A NaN
	// counts as greater than Inf, and stays.
	Max []float32
	// Round rounds the gradient of each lane to fewer bits before it is added; nil keeps
	// all of them. Only for Int.
	Round *Rounding
	// Rows, if it is not nil, makes the gradient sparse: Float, Int and Round.Deferred hold only
	// these rows of a table, in ascending order. Only for ScatterAddLanes, which skips other rows.
	Rows []int32
}

func (g *Grad) none() bool { return g.Float == nil && g.Int == nil }

// from returns g for the local lanes from one on. Its Round is stored in room.
func (g Grad) from(lane int, room *Rounding) Grad {
	if g.Int != nil {
		g.Max = g.Max[lane:]
	}
	if r := g.Round; r != nil {
		*room, g.Round = *r, room
		room.Streams, room.Deferred = r.Streams[min(lane, len(r.Streams)):], r.Deferred[min(lane, len(r.Deferred)):]
	}
	return g
}

// GemmLanes adds the product of the transposed A (R, m) and B (R, n) to dst
// (m, n), for each lane i over its rows rows[i] to rows[i+1]. A chain runs over
// the rows, ascending.
func (e *Engine) GemmLanes(dst *Grad, a, b []float32, m, n int, rows []int) {
	last := laneRows("GemmLanes", rows)
	if dst.none() {
		return
	}
	need("GemmLanes", "a", len(a), volume("GemmLanes", last, m))
	need("GemmLanes", "b", len(b), volume("GemmLanes", last, n))
	dst.check("GemmLanes", volume("GemmLanes", m, n), len(rows)-1, a[:last*m], b[:last*n])
	if dst.Float != nil {
		e.Gemm(dst.Float, a[rows[0]*m:], b[rows[0]*n:], Gemm{M: m, N: n, K: last - rows[0], TransA: true, Accumulate: true})
		return
	}
	e.gemmLanes(dst, a, b, m, n, rows)
}

// Reductions are computed lane by lane into a buffer of zeros, which is then added as the
// lane's gradient. In fast arithmetic there is one round for all lanes, which continues
// from the gradient itself.
//
//	for i := range e.laneCount(dst, rows) {
//		g, from, to := e.laneBuffer(dst, n, rows, i)
//		… g += rows from to to …
//		e.endLane(dst, i, g)
//	}

func (e *Engine) laneCount(dst *Grad, rows []int) int {
	if dst.none() {
		return 0
	}
	if dst.Float != nil {
		return 1
	}
	return len(rows) - 1
}

func (e *Engine) laneBuffer(dst *Grad, n int, rows []int, i int) (g []float32, from, to int) {
	if dst.Float != nil {
		return dst.Float[:n], rows[0], rows[len(rows)-1]
	}
	e.lane = grow(e.lane, n)
	e.Fill(e.lane[:n], 0)
	return e.lane[:n], rows[i], rows[i+1]
}

func (e *Engine) endLane(dst *Grad, i int, g []float32) {
	if dst.Float == nil {
		e.AddLane(dst, i, g)
	}
}

// AddLane adds g, the whole gradient of one lane, to dst.
func (e *Engine) AddLane(dst *Grad, lane int, g []float32) {
	if lane < 0 {
		fail("AddLane", "there is no lane %d", lane)
	}
	dst.check("AddLane", len(g), lane+1, g)
	if dst.Float != nil {
		e.Add(dst.Float[:len(g)], dst.Float[:len(g)], g)
		return
	}
	if dst.none() {
		return
	}
	j := &e.addLane
	*j = addLane{e.adder(dst), lane, g, threadsFor(len(g), e.k.eachPart, e.threads)}
	if j.parts == 1 { // as often for a few numbers
		dst.Max[lane] = math.Float32frombits(j.dst.add(e.pool.workers[0], lane, 0, 0, g, math.Float32bits(dst.Max[lane])))
	} else {
		e.runLanes(j, j.parts, dst.Max[lane:lane+1])
	}
	*j = addLane{}
}

// addLane quantizes the gradient of a lane. Its parts are runs of elements.
type addLane struct {
	dst   laneAdder
	lane  int
	g     []float32
	parts int
}

func (j *addLane) part(w *worker, i int) {
	run := interval{0, len(j.g)}.alignedPiece(i, j.parts, sums)
	w.tops[0] = j.dst.add(w, j.lane, run.from, run.from, j.g[run.from:run.to], 0)
}

// quantize adds round(g*scale) to dst and returns the maximum of top and the bits of |g|.
func (w *worker) quantize(dst []int32, g []float32, scale float32, top uint32) uint32 {
	v := w.resetVec(len(g))
	v.p, v.x, v.y, v.s0 = start(dst), start(dst), start(g), bits(scale)
	v.part0 = [sums]float32{}
	w.k.opQuantize(v)
	for _, p := range v.part0 {
		top = max(top, math.Float32bits(p))
	}
	return top
}

// Dequantise sets dst to float32(q) * scale. The integer is first rounded to the nearest
// float32, ties to even.
func (e *Engine) Dequantise(dst []float32, q []int32, scale float32) {
	need("Dequantise", "q", len(q), len(dst))
	e.args(dst, floats(q)).s0 = bits(scale)
	e.each(e.k.opFromInt)
}

// Drain does what Dequantise, Scale by factor and ClearInt of the same elements of q do, in one pass.
func (e *Engine) Drain(dst []float32, q []int32, scale, factor float32) {
	need("Drain", "q", len(q), len(dst))
	apart("Drain", dst, floats(q[:len(dst)]))

	a := e.args(dst, floats(q))
	a.s0, a.s1 = bits(scale), bits(factor)
	e.each(e.k.opDrain)
}
