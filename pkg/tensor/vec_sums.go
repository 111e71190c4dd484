package tensor

// The operations in this file read a gradient directly from its integer sums. They convert the sums in short runs, and
// consume each run at once. A run is shorter than the distance by which the kernels prefetch, so all operands stream
// from memory at the same time, as they would through a single kernel.

// sumsRun is the number of integer sums that are converted at a time. It is a multiple of sums.
const sumsRun = 256

// AdamDrain is equivalent to Drain with the arguments q, scale and factor, followed by Adam with the resulting
// gradient, but needs only one pass. It runs on one thread.
func (e *Engine) AdamDrain(w, m, v []float32, q []int32, scale, factor float32, s AdamStep) {
	const op = "AdamDrain"
	need2(op, len(w), len(m), len(v))
	need(op, "q", len(q), len(w))
	separate(op, w, m[:len(w)], v[:len(w)], floats(q[:len(w)]))

	own := e.pool.workers[0]
	drain, adam := own.resetVec(0), &own.resetTile(1, 0, 0).vector
	drain.p, drain.s0, drain.s1 = start(own.converted()), bits(scale), bits(factor)
	adam.y = drain.p
	s.set(adam)

	for at := 0; at < len(w); at += sumsRun {
		drain.n, drain.x = min(sumsRun, len(w)-at), start(q[at:])
		adam.n, adam.x, adam.z, adam.u = drain.n, start(w[at:]), start(m[at:]), start(v[at:])
		adam.p, adam.q, adam.r = adam.x, adam.z, adam.u
		e.k.opDrain(drain)
		e.k.opAdam(adam)
	}
}

// SumSquaresInt is equivalent to Dequantise followed by SumSquares, but needs only one pass. It runs on one thread.
func (e *Engine) SumSquaresInt(q []int32, scale float32) float64 {
	w, whole := e.pool.workers[0], len(q)/sums*sums
	w.part64 = [sums]float64{}
	convert, square := w.resetVec(0), &w.resetTile(1, 0, 0).vector
	convert.p, convert.s0 = start(w.converted()), bits(scale)
	square.x, square.p = convert.p, start(w.part64[:])

	for at := 0; at < whole; at += sumsRun {
		convert.n, convert.x = min(sumsRun, whole-at), start(q[at:])
		square.n = convert.n / sums
		e.k.opFromInt(convert)
		e.k.squares64(square)
	}
	for i, x := range q[whole:] {
		g := float64(float32(float32(x) * scale))
		w.part64[i] += float64(g * g)
	}
	return tree(&w.part64)
}

// converted returns a buffer for one run of converted sums.
func (w *worker) converted() []float32 {
	w.spare = grow(w.spare, sumsRun)
	return w.spare
}
