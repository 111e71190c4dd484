package tensor

// rowJob runs a function on each row of matrices. Its parts are runs of rows.
type rowJob struct {
	do         func(j *rowJob, w *worker, r int) // one row
	rows, cols int
	step       int
	y, x, z, u []float32
	dst, dst2  []float32
	classes    []int32
	eps, count float32
	add        bool // the result is added
	causal     bool // row i of every square matrix has i+1 elements; others become 0
	prefix     int  // if not 0, row i has prefix+i elements; others become 0

	// Unless it is nil, stages replaces do. It gets a vector for each of some rows: see stagedRows.
	stages func(j *rowJob, w *worker, first int, rows []vector)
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
	batch := min(max(batchElements/max(j.cols, 1), 1), stagedRows)
	for r := from; r < to; r += batch {
		j.stages(j, w, r, w.staged[:min(batch, to-r)])
	}
	clear(w.staged[:min(batch, to-from)])
}

// stagedRows is the most rows that are computed together, stage by stage. In a short row each kernel waits
// for the reduction before it, while those of different rows overlap.
const stagedRows = 8

func (j *rowJob) row(s []float32, r int) []float32 { return s[r*j.cols:][:j.cols] }

// rowExp sets y to exp(x - max x) and returns the maximum and the sum.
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
	e.eachRow(rowJob{stages: softmaxRows, rows: rows, cols: cols, y: y, x: x})
}

// RowSoftmaxPrefix applies RowSoftmax to the first prefix+i elements of row i, or to all if it has
// fewer. All others of y become +0. prefix is at least 1.
func (e *Engine) RowSoftmaxPrefix(y, x []float32, rows, cols, prefix int) {
	n := volume("RowSoftmaxPrefix", rows, cols)
	positive("RowSoftmaxPrefix", prefix)
	need2("RowSoftmaxPrefix", n, len(x), len(y))
	inPlace("RowSoftmaxPrefix", y[:n], x[:n])
	e.eachRow(rowJob{stages: softmaxRows, rows: rows, cols: cols, y: y, x: x, prefix: prefix})
}

// RowSoftmaxCausal applies RowSoftmax to count matrices (n, n), of which row i has only its
// first i+1 elements. All others of y become +0.
func (e *Engine) RowSoftmaxCausal(y, x []float32, count, n int) {
	all := volume("RowSoftmaxCausal", count, n, n)
	need2("RowSoftmaxCausal", all, len(x), len(y))
	inPlace("RowSoftmaxCausal", y[:all], x[:all])
	e.eachRow(rowJob{stages: softmaxRows, rows: count * n, cols: n, y: y, x: x, causal: true})
}

func softmaxRows(j *rowJob, w *worker, first int, rows []vector) {
	lowest := lowestParts()
	for i := range rows {
		v, y := &rows[i], j.visible(j.y, first+i)
		v.n, v.masks, v.p, v.x, v.part0 = len(y), w.k.masks, start(y), start(j.row(j.x, first+i)), lowest
	}
	runStage(w.k.opMax, rows)
	for i := range rows {
		v := &rows[i]
		v.s0, v.part0 = bits(greatestPart(&v.part0)), [sums]float32{}
	}
	runStage(w.k.opExpSum, rows)
	for i := range rows {
		v := &rows[i]
		v.x, v.s0 = v.p, bits(1/tree(&v.part0))
	}
	runStage(w.k.opScale, rows)
}

func runStage(op func(*vector), rows []vector) {
	for i := range rows {
		op(&rows[i])
	}
}

// visible returns the part of row r of the result that counts, and sets the rest to 0.
func (j *rowJob) visible(s []float32, r int) []float32 {
	row, n := j.row(s, r), j.cols
	if j.causal {
		n = r%j.cols + 1
	} else if j.prefix > 0 {
		n = min(j.prefix+r, n)
	}
	clear(row[n:])
	return row[:n]
}

// RowSoftmaxBackward sets dx to y * (dy - sum(y*dy)) for each row, where y is
// the softmax. dx may be dy.
func (e *Engine) RowSoftmaxBackward(dx, dy, y []float32, rows, cols int) {
	n := volume("RowSoftmaxBackward", rows, cols)
	need2("RowSoftmaxBackward", n, len(y), len(dy))
	need("RowSoftmaxBackward", "dx", len(dx), n)
	inPlace("RowSoftmaxBackward", dx[:n], dy[:n], y[:n])
	e.eachRow(rowJob{do: softmaxBackRow, rows: rows, cols: cols, dst: dx, x: dy, y: y})
}

// RowSoftmaxCausalBackward does what RowSoftmaxBackward does, for RowSoftmaxCausal.
func (e *Engine) RowSoftmaxCausalBackward(dx, dy, y []float32, count, n int) {
	all := volume("RowSoftmaxCausalBackward", count, n, n)
	need2("RowSoftmaxCausalBackward", all, len(y), len(dy))
	need("RowSoftmaxCausalBackward", "dx", len(dx), all)
	inPlace("RowSoftmaxCausalBackward", dx[:all], dy[:all], y[:all])
	e.eachRow(rowJob{do: softmaxBackRow, rows: count * n, cols: n, dst: dx, x: dy, y: y, causal: true})
}

func softmaxBackRow(j *rowJob, w *worker, r int) {
	dx := j.visible(j.dst, r)
	v := w.resetVec(len(dx))
	v.x, v.y, v.p, v.part0 = start(j.row(j.x, r)), start(j.row(j.y, r)), start(dx), [sums]float32{}
	w.k.opDot(v)
	v.s0 = bits(tree(&v.part0))
	w.k.opSoftmaxBack(v)
}

// RowLogSumExp sets dst to log(sum(exp(x))) for each row of x (rows, cols). The result is
// NaN if the row has one, otherwise Inf if it has one, and -Inf if it has nothing else.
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
		j.dst[r] = top // differences to it are not numbers
		return
	}
	j.dst[r] = top + log32(sum)
}

// SoftmaxCrossEntropy sets loss to -log(softmax(x)[class]) for each row of x
// (rows, cols) and dx to its gradient. dx may be nil
// or x.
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
