package tensor

import "math"

// batchJob computes a batch of matrix products that all have the same shape. Threads divide the products.
type batchJob struct {
	product
	count                     int
	parts                     int
	swap                      bool
	strideC, strideA, strideB int
}

// GemmBatch computes count matrix products, all with the shape g. Product i uses the matrices that start at
// c[i*strideC], a[i*strideA] and b[i*strideB].
func (e *Engine) GemmBatch(c, a, b []float32, g Gemm, count, strideC, strideA, strideB int) {
	g.complete()
	sizeC, sizeA, sizeB := g.check("GemmBatch", math.MaxInt, math.MaxInt, math.MaxInt)
	volume("GemmBatch", count)
	if count == 0 || sizeC == 0 {
		return
	}
	need("GemmBatch", "c", len(c), volume("GemmBatch", count-1, strideC)+sizeC)
	need("GemmBatch", "a", len(a), volume("GemmBatch", count-1, strideA)+sizeA)
	need("GemmBatch", "b", len(b), volume("GemmBatch", count-1, strideB)+sizeB)
	for i := range count {
		apart("GemmBatch", c[i*strideC:][:sizeC], a[i*strideA:][:sizeA], b[i*strideB:][:sizeB], g.Bias)
	}
	j := &e.batchJob
	*j = batchJob{count: count, strideC: strideC, strideA: strideA, strideB: strideB}
	j.set(c, a, b, &g)
	j.parts = threadsFor(count*g.M*g.N*g.K, e.k.workPart, min(e.threads, count))
	j.swap = j.betterSwapped(e.k)
	// If a single product is large enough for several threads, parallelize within each product instead.
	if j.product.parts(e.k, e.threads) > 1 {
		*j = batchJob{}
		for i := range count {
			e.Gemm(c[i*strideC:], a[i*strideA:], b[i*strideB:], g)
		}
		return
	}
	e.pool.run(j, j.parts)
	*j = batchJob{}
}

func (j *batchJob) part(w *worker, i int) {
	own, run := interval{0, j.count}.piece(i, j.parts), j.together(w.k)
	if run > 1 {
		for n := own.from; n < own.to; n += run {
			w.multiplyTogether(j, n, min(run, own.to-n))
		}
		return
	}

	p := &w.product
	for n := own.from; n < own.to; n++ {
		*p = j.product
		p.c, p.a, p.b = p.c[n*j.strideC:], p.a[n*j.strideA:], p.b[n*j.strideB:]
		w.computeAll(p, j.swap)
	}
}

// together returns how many products of the batch multiplyTogether should compute at once, or 0 if that function cannot
// be used. Its kernels load whole SIMD vectors, so one requirement is that the slice of right operands has enough
// elements after its last row.
func (j *batchJob) together(k *kernels) int {
	end := (j.count-1)*j.strideB + (j.k-1)*j.bRow + pieces(j.n, 1, k.width)
	if j.bCol != 1 || j.k == 0 || j.strideC == 0 || j.colBias != nil || j.act != ActNone || j.relu || end > len(j.b) {
		return 0
	}
	return min(k.batchRun/(j.m*j.k+j.k*j.n+j.m*j.n), j.count)
}

// multiplyTogether computes several consecutive small products of the batch, given the index of the first and their
// number. It reads their operands in place. Each kernel call computes the same tile of all these products, because
// choosing a code path for each product would take longer than its arithmetic.
func (w *worker) multiplyTogether(j *batchJob, first, count int) {
	t := &w.t
	w.depth(&j.product, 0, 1)
	w.ahead(nil, 0, 0, 0)
	t.rowBias, t.colBias, t.panels = nil, nil, count
	t.aRow, t.aCol, t.bRow, t.cRow = uintptr(4*j.aRow), uintptr(4*j.aCol), uintptr(4*j.bRow), uintptr(4*j.cRow)
	t.aNext, t.bNext, t.cNext = uintptr(4*j.strideA), uintptr(4*j.strideB), uintptr(4*j.strideC)

	panels := blocksOf(j.m, w.k.rows)
	for col := 0; col < j.n; col += w.k.panel() {
		kernels := w.k.tile[w.width(min(w.k.panel(), j.n-col))-1]
		t.b = pointer(j.b, first*j.strideB+col)
		for i := range panels {
			rows := interval{0, j.m}.piece(i, panels)
			t.a, t.c = pointer(j.a, first*j.strideA+rows.from*j.aRow), pointer(j.c, first*j.strideC+rows.from*j.cRow+col)
			kernels[rows.len()-1](t)
		}
	}
}
