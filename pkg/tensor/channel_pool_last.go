package tensor

// windowJob is a pooling pass over channels-last images. In the forward pass, threads divide the output rows. In the
// backward pass they divide whole images, because overlapping windows add to the same elements.
type windowJob struct {
	poolJob
	// pixel processes all channels of the output pixel (row, col). The argument "at" is the index of that pixel's first
	// channel in the output y.
	pixel func(j *windowJob, w *worker, x []float32, at, row, col int)
	back  bool
	parts int
}

func (e *Engine) poolPixels(p Pool, x, y []float32, argmax []int32, pixel func(j *windowJob, w *worker, x []float32, at, row, col int), back bool) {
	j := &e.windowJob
	*j = windowJob{poolJob: newPoolJob(p, x, y, argmax), pixel: pixel, back: back, parts: threadsFor(p.N*p.C*p.H*p.W, e.k.eachPart, e.threads)}
	e.pool.run(j, j.parts)
	*j = windowJob{}
}

func (j *windowJob) part(w *worker, i int) {
	size, lines := j.H*j.W*j.C, interval{0, j.N * j.outH}.piece(i, j.parts)
	if j.back {
		lines = interval{0, j.N * j.outH}.alignedPiece(i, j.parts, j.outH)
	}
	for line := lines.from; line < lines.to; line++ {
		x, row := j.x[line/j.outH*size:][:size], line%j.outH
		if j.back && row == 0 {
			clear(x)
		}
		for col := range j.outW {
			j.pixel(j, w, x, (line*j.outW+col)*j.C, row, col)
		}
	}
}

func maxPixel(j *windowJob, w *worker, x []float32, at, row, col int) {
	h0, h1, w0, w1 := j.window(row, col)
	first, v := h0*j.W+w0, w.resetVec(j.C)
	copy(j.y[at:][:j.C], x[first*j.C:])
	v.p, v.s0 = start(j.argmax[at:]), uint64(first)
	w.k.opFill(v)
	v.p, v.q = start(j.y[at:]), v.p
	for h := h0; h < h1; h++ {
		for place := max(h*j.W+w0, first+1); place < h*j.W+w1; place++ {
			v.x, v.s0 = start(x[place*j.C:]), uint64(place)
			w.k.opPixelMax(v)
		}
	}
}

func maxPixelBack(j *windowJob, _ *worker, dx []float32, at, _, _ int) {
	dy, argmax, stores := j.y[at:][:j.C], j.argmax[at:][:j.C], j.plain2x2()
	for ch, v := range dy {
		if to := &dx[int(argmax[ch])*len(dy)+ch]; stores {
			*to = v
		} else {
			*to += v
		}
	}
}

func avgPixel(j *windowJob, w *worker, x []float32, at, row, col int) {
	h0, h1, w0, w1 := j.window(row, col)
	y, v := j.y[at:][:j.C], w.resetVec(j.C)
	v.p, v.s0 = start(y), 0
	// The result must be bit-identical to the channels-first kernel for 2 x 2 windows, which starts each sum from its
	// first element instead of +0. Starting from -0 has the same effect, because adding -0 never changes a number.
	if j.plain2x2() {
		v.s0 = 1 << 31 // the bits of -0
	}
	w.k.opFill(v)
	for h := h0; h < h1; h++ {
		v.x, v.s0, v.s1 = start(x[(h*j.W+w0)*j.C:]), uint64(4*j.C), uint64(w1-w0)
		w.k.columns(v)
	}
	w.scale(y, y, j.quotient)
}

func avgPixelBack(j *windowJob, w *worker, dx []float32, at, row, col int) {
	h0, h1, w0, w1 := j.window(row, col)
	w.sum = grow(w.sum, j.C)
	w.scale(w.sum[:j.C], j.y[at:][:j.C], j.quotient)
	for h := h0; h < h1; h++ {
		for place := h*j.W + w0; place < h*j.W+w1; place++ {
			w.add(dx[place*j.C:][:j.C], w.sum[:j.C])
		}
	}
}
