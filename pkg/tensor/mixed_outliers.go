package tensor

// outlierWeights collects the float32 weights of the outlier channels of a mixed-precision product. They are scattered
// over B, so reading them separately would take as long as reading all of B. Instead, they are copied from each piece
// of B when it has just been quantized, and is still in the cache.
type outlierWeights struct {
	values   []float32
	b        Strided
	channels []int
	// The weight of the i-th outlier channel in stored row r of B is values[r*rowStep+i*channelStep].
	rowStep, channelStep int
}

// mixedWithOutliers computes a mixed-precision product whose outlier channels are handled in float32.
func (e *Engine) mixedWithOutliers(op string, c, a, b []float32, g *Gemm) {
	g.checkOutliers(op)

	s, n := &e.outliers.weights, len(g.outliers())
	rows, _ := g.storedB()
	*s = outlierWeights{values: grow(s.values, rows*n), b: Strided{b, g.Ldb}, channels: g.outliers(), rowStep: n, channelStep: 1}
	defer func() { *s = outlierWeights{values: s.values} }()

	// Store the weights in the layout that the float32 product reads, because they are still missing when withOutliers
	// would transpose them.
	exact := Gemm{N: rows, K: n, TransB: true}
	transposed := g.TransB && !exact.narrow()
	if transposed {
		s.rowStep, s.channelStep = 1, rows
	}
	e.withOutliers(c, a, s.values, transposed, g, func() { e.multiplyMixed(c, a, b, g) })
}

// gather copies the weights of the outlier channels that lie in the given stored rows and columns of B.
func (s *outlierWeights) gather(rows, cols interval) {
	from, to := s.b.Step, s.rowStep
	for i, channel := range s.channels {
		if channel < cols.from || channel >= cols.to {
			continue
		}
		src, dst := s.b.X[channel:], s.values[i*s.channelStep:]
		for r := rows.from; r < rows.to; r++ {
			dst[r*to] = src[r*from]
		}
	}
}
