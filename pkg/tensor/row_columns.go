package tensor

// columnJob adds the column sums of a matrix to a gradient, lane by lane (a lane is a slice of the batch). Threads
// divide the columns.
type columnJob struct {
	dst   *Grad
	adder laneAdder
	x, y  []float32 // If y is not nil, the job sums x*y instead of x.
	n     int       // n is the number of columns.
	rows  []int
	step  int // step is the number of columns per parallel part.
}

// ColSumLanes adds the column sums of x (R, n) to the gradient dst. Lane i of the batch has the rows rows[i] to
// rows[i+1]. Rows are added in ascending order. For an integer gradient, each lane's sum starts from +0. For a float32
// gradient, the sum continues from dst.
func (e *Engine) ColSumLanes(dst *Grad, x []float32, n int, rows []int) {
	e.columns("ColSumLanes", columnJob{dst: dst, x: x, n: n, rows: rows})
}

// ColDotLanes is like ColSumLanes, but sums the elementwise products x*y. Each product is rounded before it is added.
func (e *Engine) ColDotLanes(dst *Grad, x, y []float32, n int, rows []int) {
	size := volume("ColDotLanes", laneRows("ColDotLanes", rows), n)
	need("ColDotLanes", "y", len(y), size)
	dst.check("ColDotLanes", n, len(rows)-1, y[:size])
	e.columns("ColDotLanes", columnJob{dst: dst, x: x, y: y, n: n, rows: rows})
}

func (e *Engine) columns(op string, job columnJob) {
	rows, n, dst := job.rows, job.n, job.dst
	lanes, last := len(rows)-1, laneRows(op, rows)
	size := volume(op, last, n)
	need(op, "x", len(job.x), size)
	dst.check(op, n, lanes, job.x[:size])
	if dst.none() || n == 0 {
		return
	}
	j := &e.columnJob
	*j = job
	parts := threadsFor((last-rows[0])*n, e.k.columnPart, e.threads)
	j.step, j.adder = pieces(n, parts, sums), e.adder(dst)
	e.runLanes(j, pieceCount(n, j.step), dst.maxima(lanes))
	*j = columnJob{}
}

func (j *columnJob) part(w *worker, i int) {
	from := i * j.step
	to := min(from+j.step, j.n)
	if j.dst.Float != nil {
		j.sum(w, j.dst.Float[from:to], from, j.rows[0], j.rows[len(j.rows)-1])
		return
	}
	w.sum = grow(w.sum, to-from)
	sum := w.sum[:to-from]
	for lane := range len(j.rows) - 1 {
		clear(sum)
		j.sum(w, sum, from, j.rows[lane], j.rows[lane+1])
		top := &w.tops[lane*laneWidth]
		*top = j.adder.add(w, lane, from, from, sum, *top)
	}
}

// The column sum kernels go down strips of at most columnStrip columns. A wider matrix is summed columnRows rows at a
// time, so that the hardware prefetcher can follow each row as a separate stream.
const (
	columnStrip = 64
	columnRows  = 8
)

// sum adds the rows [r0, r1) of the input matrix to the given slice of column sums. It covers as many columns as the
// slice has elements, and the first integer argument is the first of these columns.
func (j *columnJob) sum(w *worker, sum []float32, from, r0, r1 int) {
	v, op, rows := w.resetVec(len(sum)), w.k.columns, r1-r0
	if len(sum) > columnStrip {
		rows = columnRows
	}
	for r := r0; r < r1; r += rows {
		v.p, v.x = start(sum), start(j.x[r*j.n+from:])
		v.s0, v.s1 = uint64(4*j.n), uint64(min(rows, r1-r))
		if j.y != nil {
			v.y, op = start(j.y[r*j.n+from:]), w.k.columnProducts
		}
		op(v)
	}
}
