package tensor

// rowJob runs a function on each row of its operands. Threads divide the rows.
type rowJob struct {
	do         func(j *rowJob, w *worker, r int) // do processes row r.
	rows, cols int
	step       int
	y, x, z, u []float32
	dst, dst2  []float32
	classes    []int32
	eps, count float32
	add        bool // add means that the result is added to dst instead of overwriting it.
	// causal means that the rows form square matrices, in which row i uses only its first i+1 elements. The other
	// outputs become 0.
	causal bool
	prefix int // If prefix is not 0, row i uses only its first prefix+i elements. The other outputs become 0.

	// stages, if set, processes a tile of several rows at once, and replaces the function for single rows. Its last
	// argument is the index of the tile's first row. t holds the kernel arguments for the tile, and its output pointer
	// already points into dst.
	stages func(j *rowJob, w *worker, t *vectorTile, first int)
}

// eachRow runs j for each row.
func (e *Engine) eachRow(j rowJob) {
	e.rowJob = j
	p := &e.rowJob
	parts := threadsFor(j.rows*j.cols, e.k.rowPart, e.threads)
	p.step = max((j.rows+parts-1)/parts, 1)
	e.pool.run(p, (j.rows+p.step-1)/p.step)
	e.rowJob = rowJob{}
}

func (j *rowJob) part(w *worker, i int) {
	from, to := i*j.step, min((i+1)*j.step, j.rows)
	if j.stages == nil {
		for r := from; r < to; r++ {
			j.do(j, w, r)
		}
		return
	}
	for r, height := from, tileHeight(j.cols); r < to && j.cols > 0; {
		t := j.visible(w, r, min(height, to-r))
		j.stages(j, w, t, r)
		r += t.rows
	}
}

// visible applies the causal or prefix mask to a tile of rows that starts at row r. It sets the masked elements of dst
// to 0, and returns kernel arguments that cover only the unmasked elements. The returned tile may have fewer rows than
// requested.
func (j *rowJob) visible(w *worker, r, rows int) *vectorTile {
	t := w.resetTile(rows, j.cols, j.cols)
	t.p, t.pStep = start(j.row(j.dst, r)), t.xStep
	if j.causal {
		t.n = r%j.cols + 1
	} else if j.prefix > 0 {
		t.n = min(j.prefix+r, j.cols)
	}

	if j.causal || t.n < j.cols {
		t.rows, t.growth = min(rows, j.cols-t.n+1), 1
		for i := range t.rows {
			clear(j.row(j.dst, r+i)[t.n+i:])
		}
	}
	return t
}

func (j *rowJob) row(s []float32, r int) []float32 { return s[r*j.cols:][:j.cols] }

// rowExp sets y to exp(x - max(x)). It returns the maximum of x and the sum of y.
func (w *worker) rowExp(y, x []float32) (top, sum float32) {
	top = w.greatest(x)
	v := w.resetVec(len(x))
	v.p, v.x, v.s0, v.part0 = start(y), start(x), bits(top), [sums]float32{}
	w.k.opExpSum(v)
	return top, tree(&v.part0)
}

// RowSoftmax sets y to exp(x)/sum(exp(x)) for each row of x (rows, cols). y may
// be x.
func (e *Engine) RowSoftmax(y, x []float32, rows, cols int) {
	n := volume("RowSoftmax", rows, cols)
	need2("RowSoftmax", n, len(x), len(y))
	inPlace("RowSoftmax", y[:n], x[:n])
	e.eachRow(rowJob{stages: softmaxRows, rows: rows, cols: cols, dst: y, x: x})
}

// RowSoftmaxPrefix computes a masked softmax. It applies RowSoftmax to the first prefix+i elements of row i, or to the
// whole row if it is shorter. The remaining elements of y are set to +0. prefix must be at least 1.
func (e *Engine) RowSoftmaxPrefix(y, x []float32, rows, cols, prefix int) {
	n := volume("RowSoftmaxPrefix", rows, cols)
	positive("RowSoftmaxPrefix", prefix)
	need2("RowSoftmaxPrefix", n, len(x), len(y))
	inPlace("RowSoftmaxPrefix", y[:n], x[:n])
	e.eachRow(rowJob{stages: softmaxRows, rows: rows, cols: cols, dst: y, x: x, prefix: prefix})
}

// RowSoftmaxCausal computes a softmax with a causal mask, for count matrices of shape (n, n). It applies RowSoftmax to
// the first i+1 elements of row i. The remaining elements of y are set to +0.
func (e *Engine) RowSoftmaxCausal(y, x []float32, count, n int) {
	all := volume("RowSoftmaxCausal", count, n, n)
	need2("RowSoftmaxCausal", all, len(x), len(y))
	inPlace("RowSoftmaxCausal", y[:all], x[:all])
	e.eachRow(rowJob{stages: softmaxRows, rows: count * n, cols: n, dst: y, x: x, causal: true})
}

func softmaxRows(j *rowJob, w *worker, t *vectorTile, first int) {
	tops, factors := &w.ofRows[0], w.ofRows[1][:t.rows]
	t.x, t.totals = start(j.row(j.x, first)), start(tops[:])
	w.k.opRowsMax(t)

	t.ofRow0, t.totals = t.totals, start(factors)
	w.k.opRowsExpSum(t)
	for i, sum := range factors {
		factors[i] = 1 / sum
	}

	t.x, t.ofRow0 = t.p, t.totals
	w.k.opRowsScale(t)
}

// RowSoftmaxBackward sets dx to y * (dy - sum(y*dy)) for each row, where y is
// the softmax. dx may be dy.
func (e *Engine) RowSoftmaxBackward(dx, dy, y []float32, rows, cols int) {
	n := volume("RowSoftmaxBackward", rows, cols)
	need2("RowSoftmaxBackward", n, len(y), len(dy))
	need("RowSoftmaxBackward", "dx", len(dx), n)
	inPlace("RowSoftmaxBackward", dx[:n], dy[:n], y[:n])
	e.eachRow(rowJob{stages: softmaxBackRows, rows: rows, cols: cols, dst: dx, x: dy, y: y})
}

func softmaxBackRows(j *rowJob, w *worker, t *vectorTile, first int) {
	t.x, t.y, t.totals = start(j.row(j.x, first)), start(j.row(j.y, first)), start(w.ofRows[0][:])
	w.k.opRowsDot(t)

	t.ofRow0 = t.totals
	w.k.opRowsSoftmaxBack(t)
}

// RowLogSumExp sets dst to log(sum(exp(x))) for each row of x (rows, cols). The result is NaN if the row contains a
// NaN. Otherwise it is +Inf if the row contains +Inf, and -Inf if all its elements are -Inf.
func (e *Engine) RowLogSumExp(dst, x []float32, rows, cols int) {
	need("RowLogSumExp", "dst", len(dst), rows)
	need("RowLogSumExp", "x", len(x), volume("RowLogSumExp", rows, cols))
	apart("RowLogSumExp", dst[:rows], x[:rows*cols])
	e.eachRow(rowJob{do: logSumExpRow, rows: rows, cols: cols, dst: dst, x: x})
}

func logSumExpRow(j *rowJob, w *worker, r int) {
	w.spare = grow(w.spare, j.cols)
	x := j.row(j.x, r)
	top, sum := w.rowExp(w.spare, x)
	if abs32(top) == inf32 && w.maxAbs(x) == inf32 {
		j.dst[r] = top // The maximum is infinite, so subtracting it has made the sum NaN.
		return
	}
	j.dst[r] = top + log32(sum)
}

// SoftmaxCrossEntropy computes the loss -log(softmax(x)[class]) for each row of x (rows, cols), and stores it in the
// loss slice. It stores the gradient of the loss with respect to x in dx, which may be nil or the same slice as x.
func (e *Engine) SoftmaxCrossEntropy(dx, loss, x []float32, classes []int32, rows, cols int) {
	n := volume("SoftmaxCrossEntropy", rows, cols)
	need("SoftmaxCrossEntropy", "x", len(x), n)
	need2("SoftmaxCrossEntropy", rows, len(loss), len(classes))
	if dx != nil {
		need("SoftmaxCrossEntropy", "dx", len(dx), n)
		inPlace("SoftmaxCrossEntropy", dx[:n], x[:n])
	}
	apart("SoftmaxCrossEntropy", loss[:rows], x[:n], dx[:min(n, len(dx))])
	e.eachRow(rowJob{do: crossEntropyRow, rows: rows, cols: cols, dst: loss, dst2: dx, x: x, classes: classes})
}

func crossEntropyRow(j *rowJob, w *worker, r int) {
	x, y := j.row(j.x, r), []float32(nil)
	if j.dst2 != nil {
		y = j.row(j.dst2, r)
	} else {
		w.spare = grow(w.spare, j.cols)
		y = w.spare[:j.cols]
	}
	class := j.classes[r]
	at := x[class]
	top, sum := w.rowExp(y, x)
	j.dst[r] = log32(sum) - (at - top)
	if j.dst2 != nil {
		w.scale(y, y, 1/sum)
		y[class]--
	}
}
