package tensor

import "math"

// sums is the number of strided partial sums in each reduction of a row: element i goes to
// partial sum i mod 16.
const sums = 16

// tree adds up 16 partial sums in a fixed order, by repeated halving: first p[i] += p[i+8], and then the same with
// distances 4, 2 and 1.
func tree[T float32 | float64](p *[sums]T) T {
	a, b, c, d := p[0]+p[8], p[1]+p[9], p[2]+p[10], p[3]+p[11]
	a, b, c, d = a+(p[4]+p[12]), b+(p[5]+p[13]), c+(p[6]+p[14]), d+(p[7]+p[15])
	return (a + c) + (b + d)
}

// Sum returns the sum of x. It accumulates in float64, and adds element i to partial sum i mod 16.
func (e *Engine) Sum(x []float32) float64 {
	p := e.pool.workers[0].sum64(e.k.sum64, x)
	for i, v := range x[len(x)/sums*sums:] {
		p[i] += float64(v)
	}
	return tree(p)
}

// SumSquares returns the sum of the squares of x. It accumulates in float64, and adds element i to partial sum i mod
// 16.
func (e *Engine) SumSquares(x []float32) float64 { return e.pool.workers[0].sumSquares(x) }

func (w *worker) sumSquares(x []float32) float64 {
	p := w.sum64(w.k.squares64, x)
	for i, v := range x[len(x)/sums*sums:] {
		p[i] += float64(float64(v) * float64(v))
	}
	return tree(p)
}

// sum64 runs the reduction kernel op over x and returns its 16 float64 partial sums. The caller must add the last
// len(x)%16 elements.
func (w *worker) sum64(op func(*vector), x []float32) *[sums]float64 {
	w.part64 = [sums]float64{}
	if len(x) >= sums {
		v := w.resetVec(len(x) / sums)
		v.x, v.p = start(x), start(w.part64[:])
		op(v)
	}
	return &w.part64
}

// Dot returns the dot product of x and y. It accumulates product i in partial sum i mod 16, with fused multiply-adds.
func (e *Engine) Dot(x, y []float32) float32 {
	need("Dot", "y", len(y), len(x))
	return e.pool.workers[0].dot(x, y)
}

func (w *worker) dot(x, y []float32) float32 {
	v := w.resetVec(len(x))
	v.x, v.y, v.part0 = start(x), start(y), [sums]float32{}
	w.k.opDot(v)
	return tree(&v.part0)
}

// MaxAbs returns the largest absolute value in x. It returns NaN if x contains a NaN, and 0 if x is empty.
func (e *Engine) MaxAbs(x []float32) float32 { return e.pool.workers[0].maxAbs(x) }

func (w *worker) maxAbs(x []float32) float32 {
	v := w.resetVec(len(x))
	v.x, v.part0 = start(x), [sums]float32{}
	w.k.opMaxAbs(v)
	var top uint32
	for _, p := range v.part0 {
		top = max(top, math.Float32bits(p))
	}
	return math.Float32frombits(top)
}

// RowSums sets dst to the sums of the rows of x (rows, cols).
func (e *Engine) RowSums(dst, x []float32, rows, cols int) {
	need("RowSums", "dst", len(dst), rows)
	need("RowSums", "x", len(x), volume("RowSums", rows, cols))
	apart("RowSums", dst[:rows], x[:rows*cols])
	for r := range rows {
		dst[r] = e.pool.workers[0].sum32(x[r*cols:][:cols])
	}
}
