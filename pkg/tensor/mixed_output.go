package tensor

import "math"

// This file turns the integer sums of a mixed-precision product into its float32 result, one tile at a time.

// sums returns the arguments for a kernel that rescales the integer sums of term t and stores them in dst, which starts
// at the first element of the tile.
func (w *worker) sums(dst Strided, t *mixedTerm, rows, cols interval) *vectorTile {
	v := w.moveArgs(dst, Strided{w.mixed.sums, mixedRow}, rows.len(), cols.len())
	v.y, v.yStep = start(t.bScales[cols.from:]), 0
	v.ofRow0, v.ofRow1 = start(t.aOffsets[rows.from:]), start(t.aScales[rows.from:])
	return v
}

// multiplyTile multiplies the operands in w.mixed.tile, and finishes the sums with the elementwise kernel op and its
// arguments v. If the tile is whole and there is a fused kernel for both steps, it calls that kernel instead, and returns
// true.
func (w *worker) multiplyTile(fused func(*mixedTile), op func(*vectorTile), v *vectorTile) bool {
	k, tile := &w.k.int8.mixed, &w.mixed.tile
	if fused == nil || v.rows < k.rows || v.n < tile.panels*k.cols {
		k.multiply(tile)
		op(v)
		return false
	}

	tile.c, tile.cRow, tile.z, tile.zRow = v.p, v.pStep, v.z, v.zStep
	tile.aOffsets, tile.aScales, tile.bScales, tile.scale = v.ofRow0, v.ofRow1, v.y, v.s2
	fused(tile)
	return true
}

// addToLane computes one tile of a lane's mixed-precision product, and adds it to the integer gradient. It first rescales
// the tile's integer sums to the gradient's scale. The gradient is accessed through p.c, which refers to the same memory.
// addToLane also updates the largest magnitude that is recorded for the lane.
func (p *mixedProduct) addToLane(w *worker, t *mixedTerm, rows, cols interval) {
	v := w.sums(Strided{p.c[rows.from*p.Ldc+cols.from:], p.Ldc}, t, rows, cols)
	maxima, tops := w.ofRows[0][:rows.len()], w.tops[t.lane*laneWidth:]
	v.s2, v.totals, w.mixed.tile.tops = bits(p.grad.Scale), start(maxima), start(tops)
	if w.multiplyTile(w.k.int8.mixed.quantized, w.k.opRowsQuantizeSums, v) {
		return
	}

	for _, x := range maxima {
		tops[0] = max(tops[0], math.Float32bits(x))
	}
}

// write computes one tile in float32, applies the options of the product, and writes the result to c. exact holds the
// float32 product of the outlier channels for this tile, or is nil if there is none to add.
func (p *mixedProduct) write(w *worker, t *mixedTerm, rows, cols interval, exact []float32) {
	c := Strided{p.c[rows.from*p.Ldc+cols.from:], p.Ldc}
	tile := c
	if p.add { // Complete the tile in place of the sums, and add it to c afterwards.
		tile = Strided{w.mixed.sums, mixedRow}
	}

	v := w.sums(tile, t, rows, cols)
	switch {
	case exact != nil:
		v.z, v.zStep = start(exact), 4*mixedRow
	case p.Accumulate:
		v.z, v.zStep = start(c.X), uintptr(4*c.Step)
	case p.Bias != nil:
		v.z, v.zStep = start(p.Bias[cols.from:]), 0
	default:
		v.z, v.zStep = start(w.mixed.zeros), 0
	}
	v.s8 = uint64(v.pStep)
	w.multiplyTile(w.k.int8.mixed.scaled, w.k.opRowsScaleSums, v)

	for i := range rows.len() {
		row := tile.X[i*tile.Step:][:cols.len()]
		if p.Accumulate && p.Bias != nil {
			w.add(row, p.Bias[cols.from:cols.to])
		}
		if p.Act != ActNone {
			w.actForward(row, row, p.Act)
		}
	}
	p.outliers.replace(tile, rows, cols)
	if p.add {
		w.k.opRowsAdd(w.moveArgs(c, tile, rows.len(), cols.len()))
	}
}

// moveArgs returns the arguments for a multi-row kernel that reads the matrix src and writes the matrix dst.
func (w *worker) moveArgs(dst, src Strided, rows, cols int) *vectorTile {
	v := w.resetTile(rows, cols, src.Step)
	v.x, v.p, v.pStep = start(src.X), start(dst.X), uintptr(4*dst.Step)
	return v
}

// multiplyOutliers computes the float32 product of the outlier channels for the given rows and columns, and returns it
// in scratch memory whose rows are mixedRow elements apart. The rows of C itself are often a multiple of 4 KiB apart,
// so they would evict each other from L1.
func (p *mixedProduct) multiplyOutliers(w *worker, rows, cols interval) []float32 {
	s, o := &w.mixed, &p.outliers
	s.exact = grow(s.exact, rows.len()*mixedRow)
	for r := 0; o.product.load && r < rows.len(); r++ {
		copy(s.exact[r*mixedRow:][:cols.len()], p.c[(rows.from+r)*p.Ldc+cols.from:])
	}

	block, i, j := &w.product, o.row+rows.from, o.col+cols.from
	*block = o.product
	block.m, block.n = rows.len(), cols.len()
	block.a, block.b = block.a[i*block.aRow:], block.b[j*block.bCol:]
	block.c, block.cRow = s.exact, mixedRow
	if block.colBias != nil {
		block.colBias = block.colBias[j:]
	}
	w.multiply(block, 0, block.m, 0, block.n)
	*block = product{}
	return s.exact
}
