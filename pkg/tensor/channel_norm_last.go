package tensor

// This file implements the forward and backward passes of ChannelNorm for channels-last images.

func (j *pixelJob) forward(e *Engine) {
	j.measure(e)
	j.apply(e)
}

// measure computes the statistics of all images, as those of a single lane.
func (j *pixelJob) measure(e *Engine) {
	both := j.spare[:2*j.Count]
	j.measureLanes(e, pixelLanes{[]int{0, j.Rows}, both})
	copy(j.Mean, both[:j.Count])
	copy(j.Variance, both[j.Count:])
}

// setScales precomputes the mean, scale and shift with which each channel is normalized.
func (j *pixelJob) setScales() {
	for ch := range j.Count {
		j.setScale(ch)
	}
	j.repeat(factorMean, j.Mean)
	j.repeat(factorScale, j.scratchRow(0))
	j.repeat(factorShift, j.scratchRow(1))
}

// vector returns the arguments for a kernel call over n elements, with the per-channel mean, scale and shift already
// set.
func (j *pixelJob) vector(w *worker, n int) *vector {
	v, size := w.resetVec(n), j.run*j.Count
	v.z, v.u, v.a = start(j.tiled[factorMean*size:]), start(j.tiled[factorScale*size:]), start(j.tiled[factorShift*size:])
	return v
}

func (j *pixelJob) apply(e *Engine) {
	j.setScales()
	j.pass(e, 0, applyPixels)
}

func applyPixels(j *pixelJob, w *worker, at, n int, _, _ []float32) {
	k, v, y := w.k, j.vector(w, n), j.y[at:][:n]
	v.p, v.x = start(y), start(j.X[at:])
	if j.Plus == nil {
		rectified(j.Act, k.opPixel, k.opPixelReLU, k.opPixelReLU6)(v)
	} else {
		v.y = start(j.Plus[at:])
		rectified(j.Act, k.opPixelPlus, k.opPixelPlusReLU, k.opPixelPlusReLU6)(v)
	}
	if j.Act != ActNone && !j.Act.rectifies() {
		w.actForward(y, y, j.Act)
	}
}

func (j *pixelJob) backward(e *Engine) {
	j.sumBack(e)
	if j.dx != nil {
		j.inputGrad(e)
	}
}

func (j *pixelJob) sumBack(e *Engine) {
	j.setScales()
	j.pass(e, 2, sumBackPixels)
	j.total(e, j.db, 0, interval{0, j.Rows})
	j.total(e, j.dw, 1, interval{0, j.Rows})
	for ch := range j.Count {
		j.setSums(ch, j.db[ch], j.dw[ch])
	}
}

func sumBackPixels(j *pixelJob, w *worker, at, n int, sum, dots []float32) {
	dy, act := j.dy[at:][:n], j.fusedAct()
	if j.Act.ReadsX() {
		w.sum = grow(w.sum, n)
		v := j.vector(w, n)
		v.p, v.x = start(w.sum), start(j.X[at:])
		w.k.opPixel(v)
		w.actBackward(dy, w.sum, j.Act)
	} else if act != j.Act {
		w.actBackward(dy, j.y[at:], j.Act)
	}
	v := j.vector(w, n)
	v.p, v.q, v.x, v.y = start(sum), start(dots), start(dy), start(j.X[at:])
	rectified(act, w.k.opPixelSums, w.k.opPixelSumsReLU, w.k.opPixelSumsReLU6)(v)
}

func (j *pixelJob) inputGrad(e *Engine) {
	for ch := range j.Count {
		j.setInputGradFactors(ch)
	}
	j.repeat(factorMean, j.Mean)
	for i, factor := range [...]int{factorScale, factorSlope, factorOffset, factorShift} {
		j.repeat(factor, j.scratchRow(i))
	}
	j.pass(e, 0, func(j *pixelJob, w *worker, at, n int, _, _ []float32) {
		v := j.vector(w, n)
		v.p, v.x, v.y = start(j.dx[at:]), start(j.dy[at:]), start(j.X[at:])
		v.b, v.q = start(j.repeated(factorSlope)), start(j.repeated(factorOffset))
		rectified(j.fusedAct(), w.k.opPixelBack, w.k.opPixelBackReLU, w.k.opPixelBackReLU6)(v)
	})
}
