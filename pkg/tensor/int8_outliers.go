package tensor

// Outliers names the input channels of a layer that its quantized products compute in float32: see the
// package comment. The zero value names none.
type Outliers struct {
	// Channels are columns of B as it is stored, in ascending order. With TransB they are steps of K.
	// Without it they are columns of C, and the product must have no Accumulate, Bias or Act.
	Channels []int
	// Weights has these columns of an Int8Matrix before quantization, one after the other. GemmMixed does not read it.
	Weights []float32
}

// outlierJobs is the memory of an engine for the float32 part of a quantized product.
type outlierJobs struct {
	move    columnMove
	values  []float32 // (M, channels): the channels of A, or of C
	weights []float32 // (rows of B, channels)
	factors []float32 // the column factors of an Int8Matrix, with 0 for the channels
}

// outliers returns the channels of the product, or nil.
func (g *Gemm) outliers() []int {
	if g.Outliers == nil {
		return nil
	}
	return g.Outliers.Channels
}

// storedB returns the shape of B as it is stored.
func (g *Gemm) storedB() (rows, cols int) {
	if g.TransB {
		return g.N, g.K
	}
	return g.K, g.N
}

// checkOutliers panics unless the product can have its channels.
func (g *Gemm) checkOutliers(op string) {
	if !g.TransB && (g.Accumulate || g.Bias != nil || g.Act != ActNone) {
		fail(op, "outliers among the columns of c rule out Accumulate, Bias and Act")
	}

	_, cols := g.storedB()
	last := -1
	for _, channel := range g.outliers() {
		if channel <= last || channel >= cols {
			fail(op, "outlier channel %d is out of order, or not one of %d", channel, cols)
		}
		last = channel
	}
}

// withOutliers computes the channels of g in float32, and calls quantized for the rest, which it describes in g.
// weights is (rows of B, channels), or transposed.
func (e *Engine) withOutliers(c, a, weights []float32, transposed bool, g *Gemm, quantized func()) {
	s, channels := &e.outliers, g.outliers()
	s.values = grow(s.values, g.M*len(channels))

	if g.TransB {
		e.moveColumns(columnMove{wide: a, step: g.Lda, narrow: s.values, rows: g.M, channels: channels})
		e.Gemm(c, s.values, weights, Gemm{M: g.M, N: g.N, K: len(channels), TransB: !transposed, Ldc: g.Ldc, Accumulate: g.Accumulate, Bias: g.Bias})
		g.Accumulate, g.Bias = true, nil
		quantized()
		return
	}

	quantized()
	e.Gemm(s.values, a, weights, Gemm{M: g.M, N: len(channels), K: g.K, TransB: transposed, Lda: g.Lda})
	e.moveColumns(columnMove{wide: c, step: g.Ldc, narrow: s.values, rows: g.M, channels: channels, scatter: true})
}

// int8WithOutliers is multiplyInt8 for a product with outlier channels.
func (e *Engine) int8WithOutliers(op string, c, a []float32, b Int8Matrix, form *int8Form, g *Gemm) {
	g.checkOutliers(op)
	need(op, "the weights of the outliers", len(g.Outliers.Weights), b.rows*len(g.outliers()))

	s := &e.outliers
	s.factors = grow(s.factors, len(b.colFactors))
	copy(s.factors, b.colFactors)
	for _, channel := range g.outliers() {
		s.factors[channel] = 0
	}
	b.colFactors = s.factors

	e.withOutliers(c, a, g.Outliers.Weights, true, g, func() { e.multiplyInt8(c, a, &b, form, g) })
}

// mixedWithOutliers is multiplyMixed for a product with outlier channels.
func (e *Engine) mixedWithOutliers(op string, c, a, b []float32, g *Gemm) {
	g.checkOutliers(op)

	s := &e.outliers
	rows, _ := g.storedB()
	s.weights = grow(s.weights, rows*len(g.outliers()))
	e.moveColumns(columnMove{wide: b, step: g.Ldb, narrow: s.weights, rows: rows, channels: g.outliers()})

	e.withOutliers(c, a, s.weights, false, g, func() { e.multiplyMixed(c, a, b, g) })
}

// columnMove is a job that gathers some columns of a matrix, or scatters them back. A part is a run of rows.
type columnMove struct {
	wide, narrow []float32 // (rows, step) and (rows, channels)
	rows, step   int
	channels     []int
	scatter      bool
	parts        int
}

func (e *Engine) moveColumns(move columnMove) {
	if move.rows == 0 {
		return
	}

	m := &e.outliers.move
	*m = move
	m.parts = threadsFor(m.rows*len(m.channels)*cacheLine/4, e.k.eachPart, min(e.threads, m.rows)) // each element costs a cache line
	e.pool.run(m, m.parts)
	*m = columnMove{}
}

func (m *columnMove) part(_ *worker, part int) {
	own, channels := interval{0, m.rows}.piece(part, m.parts), m.channels
	for r := own.from; r < own.to; r++ {
		wide, narrow := m.wide[r*m.step:], m.narrow[r*len(channels):][:len(channels)]
		if m.scatter {
			for i, channel := range channels {
				wide[channel] = narrow[i]
			}
		} else {
			for i, channel := range channels {
				narrow[i] = wide[channel]
			}
		}
	}
}
