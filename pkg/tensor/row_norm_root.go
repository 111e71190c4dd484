package tensor

// RootNorm describes an RMS or L2 normalization of each row of a matrix:
//
//	hat = x * root      root = 1/sqrt(sum(x²)/Count + Epsilon)
//
// Set Count to Cols for RMS normalization, or to 1 to scale each row to unit length.
type RootNorm struct {
	Rows, Cols, Count int
	Epsilon           float32
}

// RowRootNorm normalizes each row of x as s describes. It stores the normalized rows in hat (Rows, Cols), and the
// factor of each row in root (Rows). Unless y is nil, it also sets y = hat*w, where w has Cols elements.
func (e *Engine) RowRootNorm(y, hat, root, x, w []float32, s RootNorm) {
	const op = "RowRootNorm"
	n := volume(op, s.Rows, s.Cols)
	positive(op, s.Count)
	need2(op, n, len(x), len(hat))
	need(op, "root", len(root), s.Rows)
	if y != nil {
		need(op, "y", len(y), n)
		need(op, "w", len(w), s.Cols)
		y, w = y[:n], w[:s.Cols]
	}
	apart(op, y, x[:n], w)
	apart(op, hat[:n], x[:n], y, w)
	apart(op, root[:s.Rows], hat[:n], x[:n], y, w)
	e.eachRow(rowJob{do: rootNormRow, rows: s.Rows, cols: s.Cols, x: x, y: y, dst: root, dst2: hat, z: w, eps: s.Epsilon, count: float32(s.Count)})
}

func rootNormRow(j *rowJob, w *worker, r int) {
	x, hat := j.row(j.x, r), j.row(j.dst2, r)
	j.dst[r] = 1 / sqrt32(float32(w.dot(x, x)/j.count)+j.eps)
	if j.y == nil {
		w.scale(hat, x, j.dst[r])
		return
	}
	v := w.resetVec(j.cols)
	v.x, v.y, v.p, v.q, v.s0 = start(x), start(j.z), start(hat), start(j.row(j.y, r)), bits(j.dst[r])
	w.k.opRootNorm(v)
}

// RowRootNormBackward computes the input gradient of RowRootNorm. With g = dy*w, the gradient of each row is
//
//	dx = (g - hat*(sum(g*hat)/Count)) * root
//
// If add is set, the gradient is added to dx instead of overwriting it. dx may be dy. The caller computes the gradient
// of w, which is the column sum of dy*hat.
func (e *Engine) RowRootNormBackward(dx, dy, hat, root, w []float32, s RootNorm, add bool) {
	const op = "RowRootNormBackward"
	n := volume(op, s.Rows, s.Cols)
	positive(op, s.Count)
	need2(op, n, len(dy), len(hat))
	need(op, "dx", len(dx), n)
	need(op, "root", len(root), s.Rows)
	need(op, "w", len(w), s.Cols)
	inPlace(op, dx[:n], dy[:n])
	apart(op, dx[:n], hat[:n], root[:s.Rows], w[:s.Cols])
	e.eachRow(rowJob{do: rootNormBackRow, rows: s.Rows, cols: s.Cols, dst: dx, x: dy, y: hat, z: w, u: root, add: add, count: float32(s.Count)})
}

func rootNormBackRow(j *rowJob, w *worker, r int) {
	v := w.resetVec(j.cols)
	v.x, v.y, v.z = start(j.row(j.x, r)), start(j.z), start(j.row(j.y, r))
	v.part0, v.part1 = [sums]float32{}, [sums]float32{}
	w.k.opNormSums(v)
	v.p, v.s0, v.s1 = start(j.row(j.dst, r)), bits(-tree(&v.part1)/j.count), bits(j.u[r])
	if j.add {
		w.k.opRootNormBackAdd(v)
	} else {
		w.k.opRootNormBack(v)
	}
}
