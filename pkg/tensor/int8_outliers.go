package tensor

// Outliers lists the input channels of a layer that its quantized products compute in float32, because their values are
// too large to quantize accurately. The zero value lists no channels. The package comment has the details.
type Outliers struct {
	// Channels holds the indexes of the outlier columns of the stored B, in ascending order. With TransB, these are
	// indexes along K. Without TransB, they are columns of C, and the product must not use Accumulate, Bias or Act.
	Channels []int
	// Weights holds the float32 values of these columns of an Int8Matrix, one column after another. GemmMixed does not
	// read it.
	Weights []float32
}

// outlierJobs holds the float32 product for the outlier channels of the running quantized product. It does not run as a
// separate pass. Each thread computes it for its own rows and tiles while they are in the cache, through an
// outlierPart.
type outlierJobs struct {
	channels []int // channels is nil if the product has no outliers.
	// product is the float32 product for the outlier channels. With TransB, it writes directly to the result C.
	// Otherwise it writes to the "values" buffer below.
	product product
	wide    Strided // wide is the matrix that contains the outlier columns: A with TransB, and C without.
	transB  bool

	// values holds the outlier columns of the input A or of the result C. It has one row per row of A, and one column
	// per outlier channel.
	values     []float32
	weights    outlierWeights // weights is used only by mixed-precision products.
	transposed []float32      // transposed is a transposed copy of the weights of the outlier channels.
	factors    []float32      // factors is a copy of an Int8Matrix's column factors, with 0 for the outlier channels.
}

// outlierRows is the number of rows for which the float32 outlier product is computed at once. It is large enough to
// amortize reading the outlier weights.
const outlierRows = 24

// outliers returns the outlier channels of the product, or nil if there are none.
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

// checkOutliers panics if the outlier channels are unsorted or out of range. Without TransB, it also panics if g uses
// Accumulate, Bias or Act.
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

// withOutliers runs a quantized matrix product whose outlier channels are computed in float32. It sets up the float32
// product, adjusts g accordingly, and then invokes the callback, which runs the quantized product.
//
// The weights argument holds the outlier columns of the weight matrix, with the shape (rows of B, channels). If the
// boolean argument is true, its two axes are swapped.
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

	e.setPiecewise(&s.product, to, from, weights, &exact, &s.transposed)

	s.channels, s.transB = g.outliers(), g.TransB
	defer func() { s.channels, s.product, s.wide = nil, product{}, Strided{} }()
	quantized()
}

// setPiecewise initializes p for a product that will be computed in many small pieces. If b is stored transposed, it
// transposes b into the given buffer, because otherwise every piece would do that again. g.Ldb must be 0.
func (e *Engine) setPiecewise(p *product, c, a, b []float32, g *Gemm, buffer *[]float32) {
	if g.TransB && !g.narrow() {
		*buffer = grow(*buffer, g.N*g.K)
		e.Transpose(*buffer, b, g.N, g.K)
		b, g.TransB = *buffer, false
	}
	g.complete()
	p.set(c, a, b, g)
}

// outlierPart is a view of the float32 outlier product for one slab of a quantized product. The slab starts at (row,
// col) of C, and the methods take positions relative to that corner. They do nothing if the product has no outliers.
type outlierPart struct {
	*outlierJobs
	row, col int
}

func (s *outlierJobs) from(row, col int) outlierPart { return outlierPart{s, row, col} }

// read handles the outlier channels for some rows of the input A, and must be called after these rows have been
// quantized. With TransB, the outliers are columns of A, and read copies them out. Without TransB, they are columns of
// the result, and read computes them in float32.
func (o *outlierPart) read(w *worker, rows interval) {
	switch from, to := o.row+rows.from, o.row+rows.to; {
	// There are no outliers, or the first slab of columns has already copied them for all rows.
	case o.channels == nil || o.transB && o.col > 0:
	case o.transB:
		gatherColumns(o.values, o.wide, o.channels, interval{from, to})
	default:
		w.multiply(&o.product, from, to, 0, len(o.channels))
	}
}

// begins reports whether the float32 product of the outlier channels must be stored before each tile of the result is
// written (see [outlierPart.begin]). That is the case if there are outliers and TransB is set.
func (o *outlierPart) begins() bool { return o.outlierJobs != nil && o.channels != nil && o.transB }

// begin must be called before a tile of C is written. With TransB, it stores the float32 product of the outlier
// channels in that tile, and the quantized product is then added to it.
func (o *outlierPart) begin(w *worker, rows, cols interval) {
	if o.begins() {
		w.multiply(&o.product, o.row+rows.from, o.row+rows.to, o.col+cols.from, o.col+cols.to)
	}
}

// end must be called after a tile of C is written. Without TransB, it overwrites the tile's outlier columns with their
// float32 results.
func (o *outlierPart) end(rows, cols interval) {
	if o.outlierJobs != nil && o.channels != nil && !o.transB {
		o.replace(Strided{o.wide.X[(o.row+rows.from)*o.wide.Step+o.col+cols.from:], o.wide.Step}, rows, cols)
	}
}

// replace is like end, but for a tile that need not be stored in C. The matrix starts at the tile's first element.
func (o *outlierPart) replace(tile Strided, rows, cols interval) {
	if o.outlierJobs == nil || o.transB {
		return
	}

	n := len(o.channels)
	for i, channel := range o.channels {
		j := channel - o.col - cols.from
		if j < 0 || j >= cols.len() {
			continue
		}
		values := o.values[(o.row+rows.from)*n+i:]
		for r := range rows.len() {
			tile.X[r*tile.Step+j] = values[r*n]
		}
	}
}

// int8WithOutliers computes an int8 product whose outlier channels are handled in float32.
func (e *Engine) int8WithOutliers(op string, c, a []float32, b Int8Matrix, form *int8Form, g *Gemm) {
	g.checkOutliers(op)
	need(op, "the weights of the outliers", len(g.Outliers.Weights), b.rows*len(g.outliers()))

	// Remove the outlier channels from the quantized product by zeroing their factors in a copy of b.
	s := &e.outliers
	s.factors = grow(s.factors, len(b.colFactors))
	copy(s.factors, b.colFactors)
	for _, channel := range g.outliers() {
		s.factors[channel] = 0
	}
	b.colFactors = s.factors

	e.withOutliers(c, a, g.Outliers.Weights, true, g, func() { e.multiplyInt8(c, a, &b, form, g) })
}

// gatherColumns copies the listed columns of x to dst, for the given range of rows. dst has one column for each listed
// column.
func gatherColumns(dst []float32, x Strided, channels []int, rows interval) {
	for r := rows.from; r < rows.to; r++ {
		wide, narrow := x.X[r*x.Step:], dst[r*len(channels):][:len(channels)]
		for i, channel := range channels {
			narrow[i] = wide[channel]
		}
	}
}
