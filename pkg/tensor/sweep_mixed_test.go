package tensor

import (
	"math"
	"slices"
)

func mixedSweeps() []sweep {
	return []sweep{
		{[]string{"GemmMixed"}, 64, func(c *trial) { sweepGemmMixed(c, c.e.GemmMixed, false) }},
		{[]string{"AddGemmMixed"}, 24, func(c *trial) { sweepGemmMixed(c, c.e.AddGemmMixed, true) }},
		{[]string{"GemmLanesMixedBias"}, 24, sweepMixedBias},
		{[]string{"GemmLanesMixed"}, 64, sweepGemmLanesMixed},
		{[]string{"ConvForwardMixed", "ConvBackwardInputMixed", "ConvBackwardWeightLanesMixed"}, 48, sweepConvMixed},
		{[]string{"PackTaps", "ConvForwardTaps", "ConvBackwardInputTaps", "ConvBackwardWeightLanesTaps"}, 48, sweepConvTaps},
	}
}

// finite draws an argument with few extremes, because each makes a whole row or lane NaN.
func (c *trial) finite(n int) []float32 {
	x := c.in(n)
	c.keepFewExtremes(x)
	return x
}

func sweepGemmMixed(c *trial, gemm func(c, a, b []float32, g Gemm), add bool) {
	c.chooseInt8()
	g := Gemm{M: c.i % 37, N: c.upTo(80), K: c.upTo(140)}
	switch c.i % 8 {
	case 1:
		g.N, g.K = mixedCols+c.upTo(70), c.upTo(70)
	case 2:
		g.N, g.K = c.upTo(40), c.upTo(600)
	}
	for g = c.stored(g); g.TransA; {
		g = c.stored(Gemm{M: g.M, N: g.N, K: g.K})
	}
	y, a, b := c.operands(&g)
	c.keepFewExtremes(a)
	c.keepFewExtremes(b)
	c.batch(g.M, func(first, end int) {
		part, y, a := g.rowsOf(y, a, first, end)
		gemm(y, a, b, part)
	})
	if g.complete(); !c.define {
		return
	}
	bRow, bCol := g.Ldb, 1
	if g.TransB {
		bRow, bCol = 1, g.Ldb
	}
	was, rows, cols := c.was(y), map[int]mixedLine{}, map[int]mixedLine{}
	for i := range g.M {
		rows[i] = defineRotated(a[i*g.Lda:], 1, g.K, true)
	}
	for j := range g.N {
		cols[j] = defineRotated(b[j*bCol:], bRow, g.K, false)
	}
	c.check("product", y, 1, func(i int) num {
		row, col, start := i/g.Ldc, i%g.Ldc, float32(0)
		switch {
		case col >= g.N:
			return exact(was[i])
		case g.Accumulate:
			start = was[i]
		case g.Bias != nil:
			start = g.Bias[col]
		}
		s := exact(rows[row].times(cols[col], start))
		if g.Accumulate && g.Bias != nil {
			s = s.add(exact(g.Bias[col]))
		}
		s = s.act(g.Act, g.Act.slope())
		if add {
			s = s.add(exact(was[i]))
		}
		return s
	})
}

// sweepMixedBias checks the gradient of the bias. sweepGemmLanesMixed checks that of the weights.
func sweepMixedBias(c *trial) {
	c.chooseInt8()
	m, n, rows := c.upTo(mixedCols+20), c.upTo(9), c.lanes(20)
	last := rows[len(rows)-1]
	a, b, g := c.in(last*m), c.in(last*n), c.grad(m, len(rows)-1)
	c.ofLanes(g, rows, func(g *Grad, rows []int) {
		c.e.GemmLanesMixedBias(&Grad{Int: i32(m * n), Scale: 1, Max: f32(len(rows))}, g, a, b, m, n, rows)
	})
	c.checkGrad(g, rows, 1, func(s num, i, from, to int) num {
		for r := from; r < to; r++ {
			s = s.add(exact(a[r*m+i]))
		}
		return s
	})
}

func sweepGemmLanesMixed(c *trial) {
	c.chooseInt8()
	m, n, rows := 1+c.i%37, c.upTo(70), c.lanes(20)
	switch c.i % 16 {
	case 1:
		m, n, rows = c.upTo(5), c.upTo(5), c.lanes(mixedRun*3/2)
	case 2:
		m, rows = mixedCols+c.upTo(20), c.lanes(8)
	case 3:
		n, rows = mixedCols+c.upTo(20), c.lanes(8)
	}
	last := rows[len(rows)-1]
	a, b, g := c.finite(last*m), c.finite(last*n), c.grad(m*n, len(rows)-1)
	c.ofLanes(g, rows, func(g *Grad, rows []int) { c.e.GemmLanesMixed(g, a, b, m, n, rows) })
	defined := map[interval][2][]mixedLine{}
	c.checkGrad(g, rows, 1, func(s num, i, from, to int) num {
		for lane := range len(rows) - 1 {
			all := interval{max(rows[lane], from), min(rows[lane+1], to)}
			for r, runs := 0, pieceCount(max(all.len(), 0), mixedRun); r < runs; r++ {
				run := all.piece(r, runs)
				if _, ok := defined[run]; !ok {
					defined[run] = defineBalanced(c.e, a[run.from*m:run.to*m], b[run.from*n:run.to*n], m, n)
				}
				s = exact(defined[run][0][i/n].times(defined[run][1][i%n], s.f))
			}
		}
		return s
	})
}

// sweepConvMixed compares convolutions in all layouts with products of their patches.
func sweepConvMixed(c *trial) {
	c.chooseInt8()
	s, rows := c.patchConvolution(), c.lanes(3)
	s.N = rows[len(rows)-1]
	sizeX, sizeY, sizeW := s.sizes()
	x, dy, w, bias, act := c.finite(sizeX), c.finite(sizeY), c.finite(sizeW), c.in(s.OutC), Act(c.r.IntN(int(ActTanh)+1))
	y, dx, g := c.out(sizeY), c.out(sizeX), c.grad(sizeW, len(rows)-1)
	c.batch(s.N, func(from, to int) {
		part, x, y := s.images(x, y, from, to)
		c.e.ConvForwardMixed(y, x, w, bias, part, act)
		part, dx, dy := s.images(dx, dy, from, to)
		c.e.ConvBackwardInputMixed(dx, dy, w, part)
	})
	c.ofLanes(g, rows, func(g *Grad, rows []int) { c.e.ConvBackwardWeightLanesMixed(g, x, dy, s, rows) })
	if !c.define {
		return
	}
	taps, depth, plane, filters := s.KH*s.KW, s.depth(), s.OutH()*s.OutW(), f32(sizeW)
	place := func(i int) int { return i/depth*depth + i%taps*s.InC + i%depth/taps } // in the order of a patch
	for i, v := range w {
		filters[place(i)] = v
	}
	patches, pixels := c.checkPatches(s, [4][]float32{x, y, dx, dy}, bias, act, func(dst, src []float32, g Gemm) { c.e.GemmMixed(dst, src, filters, g) })
	sums := map[interval][]float32{}
	c.checkGrad(g, rows, 1, func(start num, i, from, to int) num {
		if sums[interval{from, to}] == nil {
			sum, lanes := f32(sizeW), []int{from * plane}
			for _, r := range rows {
				lanes = append(lanes, min(max(r, from), to)*plane)
			}
			for i := 0; g.Float != nil && i < sizeW; i++ {
				sum[place(i)] = c.was(g.Float)[i]
			}
			c.e.GemmLanesMixed(&Grad{Float: sum}, pixels, patches, s.OutC, depth, lanes)
			sums[interval{from, to}] = sum
		}
		return exact(sums[interval{from, to}][place(i)])
	})
}

// mixedLine is a quantized row of A or column of B, as the package comment defines it.
type mixedLine struct {
	values []int
	unit   float32
}

// defineLine quantizes x. In A, element i makes a pair with element i + apart. squares holds the squared norm of each group.
func defineLine(x, squares []float32, apart int, ofA bool) mixedLine {
	top, l := float32(0x1p-100), mixedLine{values: make([]int, len(x))}
	for i, v := range x {
		if v = abs32(v); ofA && i/apart%2 == 0 && i+apart < len(x) {
			v += abs32(x[i+apart])
		}
		top = greatestMagnitude(top, []float32{v})
	}
	bound, levels := greatestMagnitude(0, []float32{defineBound(top, squares, map[bool]float32{true: 150, false: 213}[ofA])}), float32(127)
	if bound != bound {
		return mixedLine{l.values, nan32}
	} else if bound > top {
		levels = 2 * float32(math.Floor(float64(127*(top/bound))/2))
	}
	for i, v := range x {
		l.values[i] = int(math.RoundToEven(float64(v) * float64(levels/top)))
	}
	l.unit = top / levels
	return l
}

// defineBound raises top until the norm of each group is at most norm/127 of it.
func defineBound(top float32, squares []float32, norm float32) float32 {
	return max(top, min(float32(math.Sqrt(float64(slices.Max(squares)+0x1p-126)))*(127/norm), 3*top))
}

// defineRotated quantizes k elements that lie step apart, for GemmMixed.
func defineRotated(src []float32, step, k int, ofA bool) mixedLine {
	x := f32(int8Blocks(k) * Int8Block)
	for i := range k {
		x[i] = src[i*step] * bentSign(i)
	}
	for i := 0; i < len(x); i += Int8Block {
		hadamard((*[Int8Block]float32)(x[i:]))
	}
	groups := len(x) / 32
	squares := f32(2 * groups)
	for i, v := range x {
		squares[i/(len(x)/2)*groups+i%groups] += float32(v * v)
	}
	l := defineLine(x, squares, len(x)/4, ofA)
	if ofA {
		l.unit /= Int8Block
	}
	return l
}

// defineBalanced quantizes the columns of a (rows, m) and b (rows, n), for GemmLanesMixed.
func defineBalanced(e *Engine, a, b []float32, m, n int) (lines [2][]mixedLine) {
	rows := len(a) / m
	factors := [2][]float32{f32(rows), f32(rows)}
	for r := range rows {
		switch sa, sb := e.SumSquares(a[r*m:][:m]), e.SumSquares(b[r*n:][:n]); {
		case math.IsNaN(sa+sb) || math.IsInf(sa+sb, 0):
			factors[0][r] = nan32
		case sa > 0 && sb > 0:
			f := min(max(math.Sqrt(math.Sqrt(sb/sa)), 0x1p-60), 0x1p60)
			factors[0][r], factors[1][r] = float32(f), float32(1/f)
		}
	}
	for side, x := range [][]float32{a, b} {
		for j, cols := 0, len(x)/rows; j < cols; j++ {
			column, groups := f32(rows), pieceCount(rows, 32)
			squares := f32(2 * groups)
			for r := range column {
				column[r] = x[r*cols+j] * factors[side][r]
				squares[r/2%len(squares)] = fma32(column[r], column[r], squares[r/2%len(squares)])
			}
			lines[side] = append(lines[side], defineLine(column, squares, 1, side == 0))
		}
	}
	return lines
}

// times returns start plus the product of a row of A and a column of B.
func (a mixedLine) times(b mixedLine, start float32) float32 {
	sum := 0
	for i, v := range a.values {
		sum += v * b.values[i]
	}
	return fma32(float32(sum)*b.unit, a.unit, start)
}
