package tensor

// ChannelNorm describes a batch normalization. Each channel is normalized to mean 0 and variance 1 over its n =
// Rows*Plane elements in the whole batch:
//
//	mean = sum(x)/n    d = x - mean    variance = sum(d²)/n
//	y = act(d*(weight*root) + bias + plus)    root = 1/sqrt(variance + epsilon)
//
// Each plane (one channel of one image) is summed in 16 strided partial sums. The sums of the planes are then added
// image by image, in ascending order.
type ChannelNorm struct {
	Channels
	Epsilon float32
	// X is the input. It has the same size as the output y.
	X []float32
	// Weight and Bias have Count elements each. A nil Weight counts as all ones, and a nil Bias as all zeros.
	Weight, Bias []float32
	// Plus is an optional residual input that is added before the activation. It has the same size as X.
	Plus []float32
	// Mean and Variance have Count elements each. ChannelNormForward sets them.
	Mean, Variance []float32
	// Act is the activation that is applied last. If Plus is set, Act must be an activation whose derivative can be
	// computed from the output y.
	Act Act
	// N is the number of elements per channel that the batch statistics cover. These statistics are Mean, Variance and
	// the gradient sums that are passed to ChannelNormInput. 0 means Rows*Plane.
	N int
}

// normJob is one pass of a ChannelNorm over its images.
//
// A pass that computes sums works channel by channel, and threads divide the channels. A pass that only uses the sums
// works in memory order, which is faster if the images do not fit in the cache, and threads divide the planes. If each
// plane has a single element, one thread processes the batch row by row. Channels-last images are handled by a pixelJob
// instead.
type normJob struct {
	ChannelNorm
	channel           func(j *normJob, w *worker, ch int)
	factor            func(j *normJob, ch int) // factor precomputes the values that perPlane needs for a channel.
	perPlane          func(j *normJob, w *worker, r, ch int)
	rows              func(j *normJob, w *worker)
	pixels            func(j *pixelJob, e *Engine)
	y, dx, dy, dw, db []float32
	spare             []float32 // spare holds five scratch rows of Count elements, for per-channel factors and intermediate results.
	// These fields divide the work among the threads. count is the number of channels or planes to process, and cuts is
	// the number of equal ranges into which they are split. For load balancing, each range is split further into pieces
	// of decreasing size. rounds is the number of these pieces per range.
	count, cuts, rounds int
}

// ChannelNormForward computes n.Mean and n.Variance, and writes the normalized input to y. It is equivalent to
// ChannelMoments followed by ChannelNormApply, but needs only one pass.
func (e *Engine) ChannelNormForward(y []float32, n ChannelNorm) {
	n.check("ChannelNormForward", len(y))
	n.separate("ChannelNormForward", y[:n.size()], n.Mean[:n.Count], n.Variance[:n.Count])
	e.runNorm(normJob{ChannelNorm: n, channel: (*normJob).forward, rows: (*normJob).forwardRows, pixels: (*pixelJob).forward, y: y})
}

// ChannelMoments computes the mean and the variance of every channel of x.
func (e *Engine) ChannelMoments(mean, variance, x []float32, c Channels) {
	n := ChannelNorm{Channels: c, X: x, Mean: mean, Variance: variance}
	n.check("ChannelMoments", len(x))
	n.separate("ChannelMoments", mean[:c.Count], variance[:c.Count])
	e.runNorm(normJob{ChannelNorm: n, channel: (*normJob).measure, rows: (*normJob).measureRows, pixels: (*pixelJob).measure})
}

// ChannelNormApply normalizes n.X with the given n.Mean and n.Variance, and writes the result to y. The statistics may
// come from a larger batch than n.X.
func (e *Engine) ChannelNormApply(y []float32, n ChannelNorm) {
	n.check("ChannelNormApply", len(y))
	n.separate("ChannelNormApply", y[:n.size()])
	apart("ChannelNormApply", y[:n.size()], n.Mean, n.Variance)
	e.runNorm(normJob{ChannelNorm: n, factor: (*normJob).setScale, perPlane: (*normJob).applyPlane, rows: (*normJob).applyRows,
		pixels: (*pixelJob).apply, y: y})
}

// ChannelNormBackward computes the gradients of a ChannelNorm. In these formulas, dy has already been backpropagated
// through the activation, and xhat = d*root is the normalized input:
//
//	db = sum(dy)    dw = sum(dy*xhat)
//	dx = weight*root * (dy - db/n - xhat*dw/n)
//
// dw and db have Count elements. dx may be nil, or the same slice as dy. y is the output of ChannelNormForward for n,
// and may be nil unless n.BackwardReadsY returns true.
//
// If n.Plus is set, dy is overwritten with the gradient with respect to n.Plus, whose elements are not read. Otherwise
// the contents of dy are undefined afterwards.
//
// The call is equivalent to ChannelNormSums followed by ChannelNormInput, but needs only one pass.
func (e *Engine) ChannelNormBackward(dx, dw, db, dy, y []float32, n ChannelNorm) {
	e.normBackward("ChannelNormBackward", normJob{ChannelNorm: n, channel: (*normJob).backward, rows: (*normJob).backwardRows,
		pixels: (*pixelJob).backward, y: y, dx: dx, dy: dy, dw: dw, db: db})
}

// ChannelNormSums is the first half of ChannelNormBackward: it computes dw and db. It may also backpropagate dy through
// the activation, in place, and leaves dy in the form that ChannelNormInput expects.
func (e *Engine) ChannelNormSums(dw, db, dy, y []float32, n ChannelNorm) {
	e.normBackward("ChannelNormSums", normJob{ChannelNorm: n, channel: (*normJob).sumBack, rows: (*normJob).sumBackRows,
		pixels: (*pixelJob).sumBack, y: y, dy: dy, dw: dw, db: db})
}

// ChannelNormInput is the second half of ChannelNormBackward: it computes dx from dw and db, which are sums over n.N
// elements per channel. dy must be as ChannelNormSums left it. dx may be the same slice as dy.
func (e *Engine) ChannelNormInput(dx, dw, db, dy, y []float32, n ChannelNorm) {
	need("ChannelNormInput", "dx", len(dx), n.volume("ChannelNormInput"))
	e.normBackward("ChannelNormInput", normJob{ChannelNorm: n, factor: (*normJob).setInputGradFactors, perPlane: (*normJob).inputGradPlane,
		rows: (*normJob).inputGradRows, pixels: (*pixelJob).inputGrad, y: y, dx: dx, dy: dy, dw: dw, db: db})
}

// BackwardReadsY reports whether the backward pass of a ChannelNorm with this shape needs the forward output y. The
// arguments are the activation and whether there is a residual input (ChannelNorm.Plus). If y is not needed, the
// derivative of the activation is computed from the input X.
func (c Channels) BackwardReadsY(act Act, plus bool) bool {
	return act != ActNone && !act.ReadsX() && (!act.rectifies() || plus || c.Plane == 1)
}

// normBackward checks the operands of a backward pass and runs it.
func (e *Engine) normBackward(op string, j normJob) {
	j.checkBackward(op)
	e.runNorm(j)
}

// checkBackward panics unless the operands of a backward pass are valid. It cuts them to their sizes.
func (j *normJob) checkBackward(op string) {
	n := &j.ChannelNorm
	n.check(op, len(j.dy))
	need2(op, n.Count, len(j.dw), len(j.db))
	if j.dx != nil {
		need(op, "dx", len(j.dx), n.size())
	}
	if n.BackwardReadsY(n.Act, n.Plus != nil) {
		need(op, "y", len(j.y), n.size())
	}
	size := n.size()
	j.dw, j.db, j.dy, j.dx = j.dw[:n.Count], j.db[:n.Count], j.dy[:size], j.dx[:min(size, len(j.dx))]
	n.separate(op, j.dw, j.db, j.dy)
	n.separate(op, j.dw, j.db, j.dx)
	for _, s := range [...][]float32{j.y, n.Mean, n.Variance} {
		apart(op, s, j.dw, j.db, j.dy, j.dx)
	}
	inPlace(op, j.dx, j.dy)
}

func (n *ChannelNorm) check(op string, y int) {
	need2(op, n.volume(op), len(n.X), y)
	need2(op, n.Count, len(n.Mean), len(n.Variance))
	if n.Weight != nil {
		need(op, "Weight", len(n.Weight), n.Count)
	}
	if n.Bias != nil {
		need(op, "Bias", len(n.Bias), n.Count)
	}
	if n.Plus != nil {
		need(op, "Plus", len(n.Plus), n.size())
	}
	n.Act.check(op)
	if n.Act.ReadsX() && n.Plus != nil {
		fail(op, "the derivative of this activation does not follow from y")
	}
}

// separate panics if any of the result slices overlap each other, or overlap an input of the normalization.
func (n *ChannelNorm) separate(op string, results ...[]float32) {
	separate(op, results...)
	for _, s := range [...][]float32{n.X, n.Plus, n.Weight, n.Bias} {
		apart(op, s, results...)
	}
}

func (e *Engine) runNorm(pass normJob) {
	if pass.size() == 0 {
		return
	}
	e.spare = grow(e.spare, 5*pass.Count)
	if pass.Last && pass.Plane > 1 {
		j := e.startPixels(pass)
		j.pixels(j, e)
		j.normJob = normJob{}
		return
	}
	j := &e.normJob
	*j = pass
	j.spare, j.count = e.spare, j.Count
	switch {
	case j.Plane == 1:
		j.count = 1
	case j.perPlane != nil:
		j.count = j.Rows * j.Count
		for ch := range j.Count {
			j.factor(j, ch)
		}
	}
	most := partsOf(j.size(), e.k.eachPart, j.count)
	j.cuts = threadsFor(j.size(), e.k.eachPart, min(j.count, e.threads))
	j.rounds = e.roundsOf(most / j.cuts)
	e.pool.run(j, j.rounds*j.cuts)
	*j = normJob{}
}

func (j *normJob) part(w *worker, i int) {
	if j.Plane == 1 {
		j.rows(j, w)
		return
	}
	run := interval{0, j.count}.part(i, j.cuts, j.rounds)
	from, to := run.from, run.to
	if j.channel != nil {
		for ch := from; ch < to; ch++ {
			j.channel(j, w, ch)
		}
		return
	}
	for r := from / j.Count; r*j.Count < to; r++ {
		for ch := max(from-r*j.Count, 0); ch < min(to-r*j.Count, j.Count); ch++ {
			j.perPlane(j, w, r, ch)
		}
	}
}

// factors returns the weight, the bias and the inverse standard deviation of channel ch.
func (j *normJob) factors(ch int) (weight, bias, root float32) {
	weight, root = 1, 1/sqrt32(j.Variance[ch]+j.Epsilon)
	if j.Weight != nil {
		weight = j.Weight[ch]
	}
	if j.Bias != nil {
		bias = j.Bias[ch]
	}
	return weight, bias, root
}

// each returns 1/n, where n is the number of elements per channel that the statistics cover.
func (j *normJob) each() float32 {
	if j.N > 0 {
		return 1 / float32(j.N)
	}
	return 1 / float32(j.Rows*j.Plane)
}

func (j *normJob) forward(w *worker, ch int) {
	j.measure(w, ch)
	j.setScale(ch)
	for r := range j.Rows {
		j.applyPlane(w, r, ch)
	}
}

// measure sets the mean and the variance of a channel.
func (j *normJob) measure(w *worker, ch int) {
	var sum, squares float32
	for r := range j.Rows {
		sum += w.sum32(j.plane(j.X, r, ch))
	}
	j.Mean[ch] = float32(sum * j.each())
	for r := range j.Rows {
		v := w.resetVec(j.Plane)
		v.x, v.s0, v.part0 = start(j.plane(j.X, r, ch)), bits(j.Mean[ch]), [sums]float32{}
		w.k.opSquares(v)
		squares += tree(&v.part0)
	}
	j.Variance[ch] = float32(squares * j.each())
}

// setScale precomputes the scale and the shift that applyPlane uses for channel ch.
func (j *normJob) setScale(ch int) {
	weight, bias, root := j.factors(ch)
	j.scratchRow(0)[ch], j.scratchRow(1)[ch] = weight*root, -bias
}

// applyPlane normalizes channel ch of image r, adds the optional residual input, and applies the activation.
func (j *normJob) applyPlane(w *worker, r, ch int) {
	y := j.plane(j.y, r, ch)
	v := w.resetVec(j.Plane)
	v.p, v.x, v.s0, v.s1, v.s2 = start(y), start(j.plane(j.X, r, ch)), bits(j.Mean[ch]), bits(j.scratchRow(0)[ch]), bits(j.scratchRow(1)[ch])
	if k := w.k; j.Plus == nil {
		rectified(j.Act, k.opPlane, k.opPlaneReLU, k.opPlaneReLU6)(v)
	} else {
		v.y = start(j.plane(j.Plus, r, ch))
		rectified(j.Act, k.opPlanePlus, k.opPlanePlusReLU, k.opPlanePlusReLU6)(v)
	}
	if j.Act != ActNone && !j.Act.rectifies() {
		w.actForward(y, y, j.Act)
	}
}

// rectifies reports whether a is ReLU or ReLU6, the two activations that are fused into the normalization kernels.
func (a Act) rectifies() bool { return a == ActReLU || a == ActReLU6 }

// rectified selects, from three variants of a kernel, the one that has the given activation fused into it. For any
// activation other than ReLU and ReLU6, it returns the variant without an activation.
func rectified(act Act, plain, relu, relu6 func(*vector)) func(*vector) {
	switch act {
	case ActReLU:
		return relu
	case ActReLU6:
		return relu6
	}
	return plain
}

// fusedAct returns the activation that is fused into the backward kernels, or ActNone. If the activation is not fused,
// the caller must backpropagate dy through it before computing the sums.
func (j *normJob) fusedAct() Act {
	if j.Act.rectifies() && j.Plus == nil {
		return j.Act
	}
	return ActNone
}

func (j *normJob) backward(w *worker, ch int) {
	j.sumBack(w, ch)
	if j.dx == nil {
		return
	}
	j.setInputGradFactors(ch)
	for r := range j.Rows {
		j.inputGradPlane(w, r, ch)
	}
}

// sumBack computes the weight gradient dw and the bias gradient db of channel ch.
func (j *normJob) sumBack(w *worker, ch int) {
	var sum, dots float32
	sums := rectified(j.fusedAct(), w.k.opPlaneSums, w.k.opPlaneSumsReLU, w.k.opPlaneSumsReLU6)
	weight, bias, root := j.factors(ch)
	for r := range j.Rows {
		// Backpropagate dy through the activation, unless the kernel does that itself. The input of the activation was
		// not stored, so recompute it if the derivative needs it.
		if j.Act.ReadsX() {
			w.sum = grow(w.sum, j.Plane)
			v := w.resetVec(j.Plane)
			v.p, v.x, v.s0, v.s1, v.s2 = start(w.sum), start(j.plane(j.X, r, ch)), bits(j.Mean[ch]), bits(weight*root), bits(-bias)
			w.k.opPlane(v)
			w.actBackward(j.plane(j.dy, r, ch), w.sum, j.Act)
		} else if j.fusedAct() != j.Act {
			w.actBackward(j.plane(j.dy, r, ch), j.plane(j.y, r, ch), j.Act)
		}
		v := j.setBackward(w, r, ch)
		v.s1, v.s2 = bits(weight*root), bits(-bias)
		v.part0, v.part1 = [16]float32{}, [16]float32{}
		sums(v)
		sum += tree(&v.part0)
		dots += tree(&v.part1)
	}
	j.setSums(ch, sum, dots)
}

// setInputGradFactors precomputes the factors a, b and shift of channel ch, from which inputGradPlane computes dx =
// a*dy - b*(x - mean) - shift.
func (j *normJob) setInputGradFactors(ch int) {
	weight, bias, root := j.factors(ch)
	a := float32(weight * root)
	b := float32(float32(a*root)*j.dw[ch]) * j.each()
	j.scratchRow(0)[ch], j.scratchRow(1)[ch], j.scratchRow(2)[ch], j.scratchRow(3)[ch] = a, b, float32(a*j.db[ch])*j.each(), -bias
}

// inputGradPlane computes the input gradient dx for channel ch of image r.
func (j *normJob) inputGradPlane(w *worker, r, ch int) {
	v := j.setBackward(w, r, ch)
	v.p, v.s1, v.s2 = start(j.plane(j.dx, r, ch)), bits(j.scratchRow(0)[ch]), bits(j.scratchRow(1)[ch])
	v.s3, v.s4 = bits(j.scratchRow(2)[ch]), bits(j.scratchRow(3)[ch])
	rectified(j.fusedAct(), w.k.opPlaneBack, w.k.opPlaneBackReLU, w.k.opPlaneBackReLU6)(v)
}

// setBackward prepares the arguments that all backward kernels of the normalization need for channel ch of image r, and
// returns them.
func (j *normJob) setBackward(w *worker, r, ch int) *vector {
	v := w.resetVec(j.Plane)
	v.x, v.y, v.s0 = start(j.plane(j.dy, r, ch)), start(j.plane(j.X, r, ch)), bits(j.Mean[ch])
	return v
}

// setSums stores the bias gradient db and the weight gradient dw of channel ch. It derives them from two sums over the
// channel: sum = sum(dy) and dots = sum(dy*(x - mean)).
func (j *normJob) setSums(ch int, sum, dots float32) {
	_, _, root := j.factors(ch)
	j.db[ch], j.dw[ch] = sum, float32(dots*root)
}
