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

// outlierJobs is the float32 part of the current quantized product. The parts of that product compute it for
// their rows and tiles, while these are in the cache: see outlierPart.
type outlierJobs struct {
	channels []int   // nil if there are none
	product  product // with TransB it writes C, and otherwise values
	wide     Strided // with TransB A, and otherwise C
	transB   bool

	gather     columnGather
	values     []float32 // (M, channels): the channels of A, or of C
	weights    []float32 // (rows of B, channels)
	transposed []float32 // the same, in the other layout
	factors    []float32 // the column factors of an Int8Matrix, with 0 for the channels
}

// outlierRows is the number of rows of a float32 part that are worth reading its weights.
const outlierRows = 24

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

// withOutliers prepares the float32 part of g, and calls quantized for the product, which it describes in g.
// weights is (rows of B, channels), or transposed.
func (e *Engine) withOutliers(c, a, weights []float32, transposed bool, g *Gemm, quantized func()) {
	s, n := &e.outliers, len(g.outliers())
	s.values = grow(s.values, g.M*n)
	exact, from, to := Gemm{M: g.M, N: n, K: g.K, TransB: transposed, Lda: g.Lda}, a, s.values
	s.wide = Strided{c, g.Ldc}
	if g.TransB {
		exact = Gemm{M: g.M, N: g.N, K: n, TransB: !transposed, Ldc: g.Ldc, Accumulate: g.Accumulate, Bias: g.Bias}
		from, to, s.wide = s.values, c, Strided{a, g.Lda}
		g.Accumulate, g.Bias = true, nil
	}

	if exact.TransB && !exact.narrow() { // every tile would transpose them again
		s.transposed = grow(s.transposed, exact.N*exact.K)
		e.Transpose(s.transposed, weights, exact.N, exact.K)
		weights, exact.TransB = s.transposed, false
	}
	exact.complete()
	s.product.set(to, from, weights, &exact)

	s.channels, s.transB = g.outliers(), g.TransB
	defer func() { s.channels, s.product, s.wide = nil, product{}, Strided{} }()
	quantized()
}

// outlierPart is the float32 part of a slab of a product, which begins at a row and a column. Its methods take
// places in the slab. They do nothing if the product has no outliers.
type outlierPart struct {
	*outlierJobs
	row, col int
}

func (s *outlierJobs) from(row, col int) outlierPart { return outlierPart{s, row, col} }

// read follows the quantization of some rows of A. It gathers their channels, or computes those of C.
func (o *outlierPart) read(w *worker, rows interval) {
	switch from, to := o.row+rows.from, o.row+rows.to; {
	case o.channels == nil || o.col > 0: // the first slab of B has left the values of all rows
	case o.transB:
		gatherColumns(o.values, o.wide, o.channels, interval{from, to})
	default:
		w.multiply(&o.product, from, to, 0, len(o.channels))
	}
}

// begins reports whether begin does anything.
func (o *outlierPart) begins() bool { return o.outlierJobs != nil && o.channels != nil && o.transB }

// begin precedes the writing of a tile of C. It computes what the quantized product accumulates on.
func (o *outlierPart) begin(w *worker, rows, cols interval) {
	if o.begins() {
		w.multiply(&o.product, o.row+rows.from, o.row+rows.to, o.col+cols.from, o.col+cols.to)
	}
}

// end follows the writing of a tile of C. It replaces the columns that are channels.
func (o *outlierPart) end(rows, cols interval) {
	if o.outlierJobs == nil || o.transB {
		return
	}

	c, values, n := o.wide, o.values, len(o.channels)
	for i, channel := range o.channels {
		if channel < o.col+cols.from || channel >= o.col+cols.to {
			continue
		}
		for r := o.row + rows.from; r < o.row+rows.to; r++ {
			c.X[r*c.Step+channel] = values[r*n+i]
		}
	}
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
	s.gather = columnGather{s.weights, Strided{b, g.Ldb}, g.outliers(), rows, 1}
	s.gather.parts = threadsFor(rows*len(g.outliers())*cacheLine/4, e.k.eachPart, min(e.threads, rows)) // each element costs a cache line
	e.pool.run(&s.gather, s.gather.parts)
	s.gather = columnGather{}

	e.withOutliers(c, a, s.weights, false, g, func() { e.multiplyMixed(c, a, b, g) })
}

// columnGather is a job for gatherColumns. A part is a run of rows.
type columnGather struct {
	dst         []float32
	x           Strided
	channels    []int
	rows, parts int
}

func (j *columnGather) part(_ *worker, part int) {
	gatherColumns(j.dst, j.x, j.channels, interval{0, j.rows}.piece(part, j.parts))
}

// gatherColumns sets some rows of dst (rows, channels) to these columns of x.
func gatherColumns(dst []float32, x Strided, channels []int, rows interval) {
	for r := rows.from; r < rows.to; r++ {
		wide, narrow := x.X[r*x.Step:], dst[r*len(channels):][:len(channels)]
		for i, channel := range channels {
			narrow[i] = wide[channel]
		}
	}
}
