package tensor

// The operations in this file serve one attention head, whose rows are short and lie far apart. They are meant for the
// tasks of Parallel, so they run on the calling thread, and handle all rows in one kernel call.

// CopyScaledStrided sets rows of n elements of dst to alpha times those of x.
//
// It also prefetches the n elements that lie the distance ahead after each row's start, in both matrices. Hardware
// prefetchers do not follow such rows, so pass the distance to elements that will be copied soon.
func (e *Engine) CopyScaledStrided(dst, x Strided, alpha float32, rows, n, ahead int) {
	checkRows("CopyScaledStrided", rows, n, dst, x)
	if rows == 0 || n == 0 {
		return
	}

	t := e.pool.workers[0].resetTile(rows, n, x.Step)
	t.x, t.p, t.pStep = start(x.X), start(dst.X), uintptr(4*dst.Step)
	t.s0, t.s8 = bits(alpha), uint64(4*ahead)
	e.k.opRowsCopyScaled(t)
}

// PrefetchStrided starts to load the first n elements of each row of x into the L2 cache of the calling thread.
func (e *Engine) PrefetchStrided(x Strided, rows, n int) {
	checkRows("PrefetchStrided", rows, n, x)
	if n > 0 {
		e.pool.workers[0].prefetchRows(x, interval{0, rows}, n)
	}
}

// RotateStrided rotates points of the plane in place, as rotary position embeddings do. Each row of xy holds n
// coordinates x, followed by n coordinates y. They become x*cos - y*sin and y*cos + x*sin, with rounded products.
func (e *Engine) RotateStrided(xy, cos, sin Strided, rows, n int) {
	checkRows("RotateStrided", rows, n, cos, sin)
	checkRows("RotateStrided", rows, 2*n, xy)
	if rows == 0 || n == 0 {
		return
	}

	t := e.pool.workers[0].resetTile(rows, n, xy.Step)
	t.x, t.y = start(xy.X), start(xy.X[n:])
	t.p, t.q, t.pStep = t.x, t.y, t.xStep
	t.z, t.u, t.zStep, t.uStep = start(cos.X), start(sin.X), uintptr(4*cos.Step), uintptr(4*sin.Step)
	e.k.opRowsRotate(t)
}
