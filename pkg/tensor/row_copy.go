package tensor

// CopyStrided copies rows of n elements from x to dst.
func (e *Engine) CopyStrided(dst, x Strided, rows, n int) {
	checkRows("CopyStrided", rows, n, dst, x)
	e.copyRows(copyJob{dst: dst, x: x, rows: rows, n: n})
}

// Transpose sets dst (cols, rows) to the transposed x (rows, cols).
func (e *Engine) Transpose(dst, x []float32, rows, cols int) {
	n := volume("Transpose", rows, cols)
	need("Transpose", "dst", len(dst), n)
	need("Transpose", "x", len(x), n)
	apart("Transpose", dst[:n], x[:n])
	e.copyRows(copyJob{dst: Strided{dst, rows}, x: Strided{x, cols}, rows: cols, n: rows, transposed: true})
}

// TransposeStrided sets dst (cols, rows) to the transposed x (rows, cols). They may be disjoint blocks of one matrix.
func (e *Engine) TransposeStrided(dst, x Strided, rows, cols int) {
	checkRows("TransposeStrided", cols, rows, dst)
	checkRows("TransposeStrided", rows, cols, x)
	e.copyRows(copyJob{dst: dst, x: x, rows: cols, n: rows, transposed: true})
}

// copyJob copies or transposes the matrix x into dst, whose shape is (rows, n). Threads divide the rows of dst.
type copyJob struct {
	dst, x         Strided
	rows, n, parts int
	transposed     bool
}

// longRow is the minimum row length for which a matrix is copied row by row. Matrices with shorter rows are copied in
// strips of columns.
const longRow = 128

// unit returns the granularity, in rows of dst, at which the work is split among threads. For a transposition, that is
// one cache line of x.
func (j *copyJob) unit() int { return max(flag(j.transposed)*cacheLine/4, 1) }

func (e *Engine) copyRows(job copyJob) {
	if job.rows == 0 || job.n == 0 {
		return
	}
	job.parts = 1
	// Use several threads only if the rows of dst do not overlap. Overlapping rows must be written in order.
	if e.threads > 1 && job.dst.Step >= job.n {
		job.parts = threadsFor(job.rows*job.n, e.k.eachPart, min(e.threads, pieceCount(job.rows, job.unit())))
	}
	if job.parts == 1 {
		job.copy(e.pool.workers[0], interval{0, job.rows})
		return
	}
	e.copyJob = job
	e.pool.run(&e.copyJob, job.parts)
	e.copyJob = copyJob{}
}

func (j *copyJob) part(w *worker, i int) {
	j.copy(w, interval{0, j.rows}.alignedPiece(i, j.parts, j.unit()))
}

func (j *copyJob) copy(w *worker, rows interval) {
	if j.transposed {
		w.turnC(&product{c: j.x.X, cRow: j.x.Step, to: j.dst.X, toRow: j.dst.Step}, 0, j.n, rows.from, rows.to)
		return
	}
	if j.n >= longRow {
		for r := rows.from; r < rows.to; r++ {
			w.copy(j.dst.X[r*j.dst.Step:][:j.n], j.x.X[r*j.x.Step:])
		}
		return
	}

	// The kernels write whole vectors of 8, so the remaining columns are copied separately below.
	dst, x, whole := j.dst.From(rows.from*j.dst.Step), j.x.From(rows.from*j.x.Step), j.n/8*8
	if rows.len() > 0 && whole > 0 {
		w.copyLines(dst.X, dst.Step, x.X, x.Step, whole, rows.len())
	}
	for r := 0; r < rows.len() && whole < j.n; r++ {
		copy(dst.X[r*dst.Step:][whole:j.n], x.X[r*x.Step+whole:])
	}
}
