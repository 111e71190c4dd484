package tensor

import "math"

// Grad accumulates the gradient of one parameter over lanes, which are the fixed slices of a batch. Set either Float or
// Int. If neither is set, no gradient is computed.
//
//	fast   Float += g, with all local lanes summed in one float32 sequence
//	exact  Int   += round(g*Scale), separately for each lane. It rounds to nearest,
//	       ties to even, and a value outside the range of int32 counts as -2^31
//
// Integer addition is associative, so the exact sum does not depend on which worker computes which lane.
type Grad struct {
	Float []float32
	Int   []int32
	Scale float32 // Scale converts gradients to the integers in Int. It is a power of two.
	// Max has one element per local lane (slice of the batch). Operations raise it to the largest magnitude in that
	// lane's gradient. A NaN counts as greater than Inf, so it is never replaced by a number.
	Max []float32
	// Round, if set, reduces each lane's gradient to fewer bits with stochastic rounding before it is added. It applies
	// only to Int.
	Round *Rounding
	// Rows, if set, makes the gradient of an embedding table sparse. It lists row ids in ascending order, and Float,
	// Int and Round.Deferred hold only these rows. Only ScatterAddLanes supports it, and skips all other rows.
	Rows []int32
}

func (g *Grad) none() bool { return g.Float == nil && g.Int == nil }

// from returns a view of g that omits the lanes (slices of the batch) before the given one, so that this lane has the
// index 0. The view needs its own copy of g.Round, which is stored in the second argument.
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

// GemmLanes adds the product Aᵀ·B to the gradient dst (m, n), where A is (R, m) and B is (R, n). The R rows are divided
// into lanes (fixed slices of the batch), and lane i has the rows rows[i] to rows[i+1]. Each element is accumulated
// with fused multiply-adds in ascending order of the rows.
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

// The next three methods let an operation sum over the batch in the same way for both kinds of Grad. For an integer
// gradient, each lane (slice of the batch) is summed into a zeroed buffer, which is then quantized and added. For a
// float32 gradient, the loop runs once for all lanes and adds directly to the gradient.
//
//	for i := range e.laneCount(dst, rows) {
//		g, from, to := e.laneBuffer(dst, n, rows, i)
//		… add the gradient of the rows [from, to) to g …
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

// AddLane adds g, the complete gradient of one lane (a fixed slice of the batch), to dst. If dst holds integers, g is
// quantized first.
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
	if j.parts == 1 { // Small gradients are common, and do not need the thread pool.
		dst.Max[lane] = math.Float32frombits(j.dst.add(e.pool.workers[0], lane, 0, 0, g, math.Float32bits(dst.Max[lane])))
	} else {
		e.runLanes(j, j.parts, dst.Max[lane:lane+1])
	}
	*j = addLane{}
}

// addLane is the job that quantizes one lane's gradient and adds it to dst. Threads divide the elements.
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

// quantize adds round(g*scale) to dst. It also updates a running maximum of the gradient's magnitude, which is passed
// in the last argument and returned. That maximum is represented by its float32 bits.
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

// Drain converts the integers q to floats in dst, and resets them to zero. It is equivalent to Dequantise, followed by
// Scale with factor and by ClearInt on the same elements of q, but needs only one pass.
func (e *Engine) Drain(dst []float32, q []int32, scale, factor float32) {
	need("Drain", "q", len(q), len(dst))
	apart("Drain", dst, floats(q[:len(dst)]))

	a := e.args(dst, floats(q))
	a.s0, a.s1 = bits(scale), bits(factor)
	e.each(e.k.opDrain)
}
