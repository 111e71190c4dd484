package tensor

import (
	"math"
	"slices"
)

func int8Sweeps() []sweep {
	return []sweep{
		{[]string{"GemmInt8", "QuantizeInt8"}, 80, func(c *trial) { sweepGemmInt8(c, c.e.GemmInt8, false) }},
		{[]string{"GemmInt8Mixed"}, 48, func(c *trial) { sweepGemmInt8(c, c.e.GemmInt8Mixed, true) }},
		{[]string{"AddLowRank"}, 48, sweepLowRank},
		{[]string{"GatherInt8"}, 16, sweepGatherInt8},
		{[]string{"ConvForwardInt8", "ConvBackwardInputInt8"}, 48, sweepConvInt8},
	}
}

// chooseInt8 chooses a variant of the kernels and their limits. They follow from the other limits, so each way has its own.
func (c *trial) chooseInt8() {
	variants, l := testedInt8(c.e.ISA()), c.e.k.limits
	if amxIsForced() {
		variants = variants[len(variants)-1:]
	}
	c.e.k.int8 = variants[l.blockA%len(variants)]
	c.e.k.int8.int8Limits = int8Limits{slabBytes: l.sharedN, minRows: 2 + l.fewRows%40, unitRows: l.blockRows, blockBytes: l.blockA}
}

// int8Matrix chooses the kernels, draws a matrix and quantizes it, in one piece or two.
func (c *trial) int8Matrix(rows, cols int) (*Int8Matrix, []float32) {
	c.chooseInt8()
	w, src := NewInt8Matrix(rows, cols), c.in(rows*cols)
	if c.mood == 2 { // or else all rows would have a NaN, and so would all results
		c.keepFewExtremes(src)
	}
	c.batch(int8Blocks(rows), func(from, to int) {
		if from, to = from*Int8Block, min(to*Int8Block, rows); from < to {
			c.e.QuantizeInt8(w, src[from*cols:], from, to-from)
		}
	})
	return w, src
}

// keepFewExtremes replaces most elements of an argument that are huge or not finite.
func (c *trial) keepFewExtremes(x []float32) {
	for i, v := range x {
		if !(math.Abs(float64(v)) < 1e6) && c.r.IntN(len(x)) > 40 {
			x[i] = 1
		}
	}
	copy(c.was(x), x)
}

func sweepGemmInt8(c *trial, gemm func(c, a []float32, b *Int8Matrix, g Gemm), paired bool) {
	g := Gemm{M: c.i % 27, N: c.upTo(140), K: c.upTo(140), TransB: c.r.IntN(2) == 0, Accumulate: c.r.IntN(2) == 0, Act: Act(c.r.IntN(int(ActTanh) + 1))}
	if c.i%8 == 1 {
		g.N, g.K = c.upTo(70), int8Depth*Int8Block+c.upTo(100)
	}
	g.Lda, g.Ldc = g.K+c.r.IntN(2)*c.r.IntN(9), g.N+c.r.IntN(2)*c.r.IntN(9)
	y, a, _ := c.operands(&g)
	c.keepFewExtremes(a)
	rows, cols := g.K, g.N
	if g.TransB {
		rows, cols = cols, rows
	}
	w, src := c.int8Matrix(rows, cols)
	c.batch(g.M, func(first, end int) {
		part, y, a := g.rowsOf(y, a, first, end)
		gemm(y, a, w, part)
	})
	if !c.define {
		return
	}
	was, d, products := c.was(y), defineInt8(c.e, src, rows, cols), map[int][]float32{}
	c.check("product", y, 1, func(i int) num {
		row, col := i/g.Ldc, i%g.Ldc
		if col >= g.N {
			return exact(was[i])
		}
		if products[row] == nil {
			products[row] = d.multiply(a[row*g.Lda:][:g.K], g.TransB, paired)
		}
		s := exact(products[row][col])
		if g.Accumulate {
			s = s.add(exact(was[i]))
		}
		if g.Bias != nil {
			s = s.add(exact(g.Bias[col]))
		}
		return s.act(g.Act, g.Act.slope())
	})
}

// sweepLowRank compares an update of low rank, inside an int8 product and after it, with the products that define it.
func sweepLowRank(c *trial) {
	g := Gemm{M: c.upTo(60), N: c.upTo(140), K: c.upTo(140), TransB: c.r.IntN(2) == 0}
	g.Lda, g.Ldc = g.K+c.r.IntN(2)*c.r.IntN(9), g.N+c.r.IntN(2)*c.r.IntN(9)
	w, _ := c.int8Matrix(g.storedB())
	a, y, rank := c.in(g.M*g.Lda), c.out(g.M*g.Ldc), c.upTo(20)
	c.keepFewExtremes(a)
	u := &LowRank{Rank: rank, Scale: 1.5, Down: c.in(g.K * rank), Up: c.in(g.N * rank), H: c.out(g.M * rank)}

	updated := g
	updated.LowRank = u
	if c.i%4 == 0 {
		c.e.GemmInt8(y, a, w, g)
		c.e.AddLowRank(y, a, updated)
	} else {
		c.e.GemmInt8(y, a, w, updated)
	}
	if !c.define {
		return
	}

	want, h := slices.Clone(c.was(y)), f32(len(u.H))
	c.e.GemmInt8(want, a, w, g)
	c.e.Gemm(h, a, u.Down, Gemm{M: g.M, N: rank, K: g.K, TransB: g.TransB, Lda: g.Lda})
	c.e.Scale(h, u.Scale)
	c.e.Gemm(want, h, u.Up, Gemm{M: g.M, N: g.N, K: rank, TransB: g.TransB, Ldc: g.Ldc, Accumulate: true})
	c.check("H", u.H, 1, func(i int) num { return exact(h[i]) })
	c.check("product", y, 1, func(i int) num { return exact(want[i]) })
}

func sweepGatherInt8(c *trial) {
	words, dim, n := c.upTo(140), c.upTo(140), c.r.IntN(5)
	w, src := c.int8Matrix(words, dim)
	ids, y := c.ints(n, words), c.out(n*dim)
	c.batch(n, func(from, to int) { c.e.GatherInt8(y[from*dim:to*dim], w, ids[from:to]) })
	if !c.define {
		return
	}
	for i, id := range ids {
		first, oneHot := int(id)/Int8Block*Int8Block, f32(Int8Block)
		oneHot[int(id)-first] = 1
		row := defineInt8(c.e, src[first*dim:], min(Int8Block, words-first), dim).multiply(oneHot, false, false)
		c.check("row", y[i*dim:][:dim], 1, func(j int) num { return exact(row[j]) })
	}
}

// patchConvolution draws a small convolution of one group, in any layout.
func (c *trial) patchConvolution() Conv {
	s := c.convolution().full()
	s.N, s.Groups, s.InC, s.OutC, s.XLast, s.YLast = c.upTo(3), 1, c.upTo(70/s.KH), c.upTo(70), c.i&1 > 0, c.i&2 > 0
	s.H, s.W = s.DilH*(s.KH-1)+c.upTo(4), s.DilW*(s.KW-1)+c.upTo(5)
	if c.i%3 == 0 {
		s.KH, s.KW, s.PadH, s.PadW, s.StrideH, s.StrideW = 1, 1, 0, 0, 1, 1+c.i/24
	}
	return s
}

// sweepConvInt8 compares convolutions in all layouts with products of their patches.
func sweepConvInt8(c *trial) {
	s := c.patchConvolution()
	sizeX, sizeY, _ := s.sizes()
	w, _ := c.int8Matrix(s.OutC, s.depth())
	x, dy, bias, y, dx, act := c.in(sizeX), c.in(sizeY), c.in(s.OutC), c.out(sizeY), c.out(sizeX), Act(c.r.IntN(int(ActTanh)+1))
	c.keepFewExtremes(x)
	c.keepFewExtremes(dy)
	c.batch(s.N, func(from, to int) {
		part, x, y := s.images(x, y, from, to)
		c.e.ConvForwardInt8(y, x, w, bias, part, act)
		part, dx, dy := s.images(dx, dy, from, to)
		c.e.ConvBackwardInputInt8(dx, dy, w, part)
	})
	if c.define {
		c.checkPatches(s, [4][]float32{x, y, dx, dy}, bias, act, func(dst, src []float32, g Gemm) { c.e.GemmInt8(dst, src, w, g) })
	}
}

// checkPatches compares y and dx, of the images x, y, dx and dy, with the products of single patches. It returns the
// patches of x and the pixels of dy, as rows.
func (c *trial) checkPatches(s Conv, images [4][]float32, bias []float32, act Act, multiply func(dst, src []float32, g Gemm)) (patches, pixels []float32) {
	x, y, dx, dy := inPlanes(images[0], s.xImages()), images[1], images[2], inPlanes(images[3], s.yImages())
	wantY, wantDX, patch, pixel := f32(len(y)), f32(len(dx)), f32(s.depth()), f32(s.OutC)
	plane, taps := s.OutH()*s.OutW(), s.KH*s.KW
	for p := range s.N * plane {
		first := p/plane*s.OutC*plane + p%plane // in channel 0 of y
		s.taps(first, func(at, k int) { patch[k%taps*s.InC+k/taps] = padded(x, at).f })
		multiply(pixel, patch, Gemm{M: 1, N: s.OutC, K: len(patch), TransB: true, Bias: bias, Act: act})
		for o := range pixel {
			wantY[first+o*plane], pixel[o] = pixel[o], dy[first+o*plane]
		}
		patches, pixels = append(patches, patch...), append(pixels, pixel...)
		multiply(patch, pixel, Gemm{M: 1, N: len(patch), K: s.OutC})
		s.taps(first, func(at, k int) {
			if g := patch[k%taps*s.InC+k/taps]; s.pixelsArePatches() {
				wantDX[at] = g
			} else if at >= 0 {
				wantDX[at] += g
			}
		})
	}
	mustEqual(c.t, c.what+", y", inPlanes(y, s.yImages()), wantY)
	mustEqual(c.t, c.what+", dx", inPlanes(dx, s.xImages()), wantDX)
	return patches, pixels
}

// int8Definition is an Int8Matrix as the package comment defines it, without a layout.
type int8Definition struct {
	tiles            [][]definedTile
	rowFactors, sign []float32
}

type definedTile struct {
	values [Int8Block][Int8Block]float32
	scale  float32
}

func defineInt8(e *Engine, src []float32, rows, cols int) *int8Definition {
	const n = Int8Block
	d := &int8Definition{rowFactors: f32(int8Blocks(rows) * n)}
	for j := range int8Blocks(cols) * n {
		d.sign = append(d.sign, bentSign(j))
	}
	for range int8Blocks(rows) {
		d.tiles = append(d.tiles, make([]definedTile, int8Blocks(cols)))
	}
	for i := range rows {
		row := src[i*cols:][:cols]
		switch squares := e.SumSquares(row); {
		case math.IsNaN(squares) || math.IsInf(squares, 0):
			d.rowFactors[i] = nan32
		case squares > 0:
			d.rowFactors[i] = bentSign(i) * max(float32(math.Sqrt(squares/float64(cols))), 0x1p-100)
			for j, v := range row {
				d.tiles[i/n][j/n].values[i%n][j%n] = v * (1 / d.rowFactors[i])
			}
		}
	}
	for _, strip := range d.tiles {
		for j := range strip {
			strip[j].quantize()
		}
	}
	return d
}

func (t *definedTile) quantize() {
	for j := range Int8Block {
		var column [Int8Block]float32
		for i := range column {
			column[i] = t.values[i][j]
		}
		hadamard(&column)
		for i, v := range column {
			t.values[i][j] = v * bentSign(j)
		}
	}
	top := float32(0x1p-100)
	for i := range t.values {
		hadamard(&t.values[i])
		top = greatestMagnitude(top, t.values[i][:])
	}
	for i := range t.values {
		roundTo127(t.values[i][:], top)
	}
	t.scale = top / (127 * 127 * 64 * 64)
}

// greatestMagnitude returns that of top and x, NaN if it is not finite.
func greatestMagnitude(top float32, x []float32) float32 {
	for _, v := range x {
		top = max(top, v, -v)
	}
	if top == inf32 {
		return nan32
	}
	return top
}

func roundTo127(x []float32, top float32) {
	for i, v := range x {
		x[i] = float32(math.RoundToEven(float64(v * (127 / top))))
	}
}

// multiply returns the product of one row, padded to whole blocks.
func (d *int8Definition) multiply(a []float32, transposed, paired bool) []float32 {
	const n = Int8Block
	in, out := d.rowFactors, d.sign
	if transposed {
		in, out = out, in
	}
	c := f32(len(out))
	for k := 0; k < len(in); k += n {
		var x [n]float32
		copy(x[:], a[k:])
		for i := range x {
			x[i] *= in[k+i]
		}
		hadamard(&x)
		top := greatestMagnitude(0x1p-100, x[:])
		for i := 0; paired && i < n; i += 2 {
			top = greatestMagnitude(top, []float32{abs32(x[i]) + abs32(x[i+1])})
		}
		if paired {
			top = greatestMagnitude(top, []float32{defineBound(top, defineSquares(&x), 136)})
		}
		roundTo127(x[:], top)
		for j := range c {
			dot, scale := d.dot(&x, k/n, j, transposed)
			c[j] = fma32(dot, top*scale, c[j])
		}
	}
	for j := 0; j < len(c); j += n {
		hadamard((*[n]float32)(c[j:]))
	}
	for j := range c {
		c[j] *= out[j]
	}
	return c
}

// defineSquares returns the sums of the squares of the four groups of a block.
func defineSquares(x *[Int8Block]float32) (squares []float32) {
	chain := func(i int) float32 {
		return fma32(x[i+48], x[i+48], fma32(x[i+32], x[i+32], fma32(x[i+16], x[i+16], float32(x[i]*x[i]))))
	}
	for i := 0; i < 8; i += 2 {
		squares = append(squares, (chain(i)+chain(i+8))+(chain(i+1)+chain(i+9)))
	}
	return squares
}

// dot returns the integer sum of a block of A for column j, which float32 holds exactly, and the
// scale of its tile.
func (d *int8Definition) dot(x *[Int8Block]float32, block, j int, transposed bool) (sum, scale float32) {
	if transposed {
		t := &d.tiles[j/Int8Block][block]
		for i, v := range x {
			sum += v * t.values[j%Int8Block][i]
		}
		return sum, t.scale
	}
	t := &d.tiles[block][j/Int8Block]
	for i, v := range x {
		sum += v * t.values[i][j%Int8Block]
	}
	return sum, t.scale
}
