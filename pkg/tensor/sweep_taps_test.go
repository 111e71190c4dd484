package tensor

import (
	"math"
	"slices"
)

// sweepConvTaps compares convolutions by taps, in all layouts, with their definitions.
func sweepConvTaps(c *trial) {
	c.chooseInt8()
	s, rows := c.patchConvolution(), c.lanes(3)
	if c.i%5 == 1 { // These filters share their input in the weight gradient, whose lanes may have several runs.
		s.KH, s.KW, s.PadH, s.PadW, s.StrideH, s.StrideW, s.DilH, s.DilW = 3, 3, c.r.IntN(3), c.r.IntN(3), 1, 1, 1, 1
		s.H, s.W, s.OutC = 2+c.upTo(22), 2+c.upTo(22), c.upTo(7)
	}
	if c.i%10 == 2 { // Most taps of these filters read only padding.
		s.KH, s.KW, s.PadH, s.PadW, s.H, s.W = 3, 3, s.DilH, s.DilW, c.upTo(2), 1
	}
	if s.KH*s.KW > 1 {
		s.InC = tapAlignment * c.upTo(max(12/s.KH/s.KW, 1))
	}
	s.N = rows[len(rows)-1]

	sizeX, sizeY, sizeW := s.sizes()
	x, dy, w, bias, act := c.finite(sizeX), c.finite(sizeY), c.finite(sizeW), c.in(s.OutC), Act(c.r.IntN(int(ActTanh)+1))
	y, dx, g := c.out(sizeY), c.out(sizeX), c.grad(sizeW, len(rows)-1)
	var packed *Packed
	if c.i%2 == 0 {
		packed = new(Packed)
		c.e.PackTaps(packed, w, s)
	}
	c.batch(s.N, func(from, to int) {
		part, x, y := s.images(x, y, from, to)
		c.e.ConvForwardTaps(y, x, w, packed, bias, part, act)
		part, dx, dy := s.images(dx, dy, from, to)
		c.e.ConvBackwardInputTaps(dx, dy, w, part, false)
	})
	c.ofLanes(g, rows, func(g *Grad, rows []int) { c.e.ConvBackwardWeightLanesTaps(g, x, dy, s, rows) })
	if !c.define {
		return
	}

	d := tapDefinition{c.e, s, inPixels(c.e, x, s.xImages(), s.N), inPixels(c.e, dy, s.yImages(), s.N), w}
	mustEqual(c.t, c.what+", y", inPixels(c.e, y, s.yImages(), s.N), d.output(bias, act))
	mustEqual(c.t, c.what+", dx", inPixels(c.e, dx, s.xImages(), s.N), d.inputGradient())

	lanes := map[interval][]float32{}
	for lane := range len(rows) - 1 {
		if own := (interval{rows[lane], rows[lane+1]}); own.len() > 0 {
			lanes[own] = d.weightGradient(own)
		}
	}
	c.checkGrad(g, rows, 1, func(sum num, i, from, to int) num {
		for lane := range len(rows) - 1 {
			if own := (interval{rows[lane], rows[lane+1]}); own.len() > 0 && from <= own.from && own.to <= to {
				sum = exact(sum.f + lanes[own][i])
			}
		}
		return sum
	})
}

// inPixels returns a channels-last copy of n images.
func inPixels(e *Engine, x []float32, m images, n int) []float32 {
	var buffer []float32
	return e.toLast(&buffer, x, &m, n)[:n*m.size()]
}

// tapDefinition computes a convolution by taps as the comments of its operations describe it. x and dy are channels-last.
type tapDefinition struct {
	e *Engine
	Conv
	x, dy, w []float32
}

// pixelOf returns a pixel of the channels-last images x, or zeros if the position is outside of the image.
func pixelOf(x []float32, m images, n, h, w int) []float32 {
	if h < 0 || h >= m.height || w < 0 || w >= m.width {
		return f32(m.channels)
	}
	return x[((n*m.height+h)*m.width+w)*m.channels:][:m.channels]
}

// matrix returns the weights (OutC, InC) of one tap.
func (d tapDefinition) matrix(tap int) []float32 {
	m := f32(d.OutC * d.InC)
	for i := range m {
		m[i] = d.w[i*d.KH*d.KW+tap]
	}
	return m
}

func (d tapDefinition) output(bias []float32, act Act) (y []float32) {
	high, wide := d.OutH(), d.OutW()
	for range d.N * high * wide {
		y = append(y, bias...)
	}
	for tap := range d.KH * d.KW {
		var read []float32
		for p := range d.N * high * wide {
			h, w := p/wide%high*d.StrideH-d.PadH+tap/d.KW*d.DilH, p%wide*d.StrideW-d.PadW+tap%d.KW*d.DilW
			read = append(read, pixelOf(d.x, d.xImages(), p/wide/high, h, w)...)
		}

		g := Gemm{M: d.N * high * wide, N: d.OutC, K: d.InC, TransB: true, Accumulate: true}
		if tap == d.KH*d.KW-1 {
			g.Act = act
		}
		d.e.GemmMixed(y, read, d.matrix(tap), g)
	}
	return y
}

func (d tapDefinition) inputGradient() []float32 {
	dx := f32(len(d.x))
	for tap := range d.KH * d.KW {
		var read, sums []float32
		var reached []int
		for p := range d.N * d.H * d.W {
			h, w := p/d.W%d.H+d.PadH-tap/d.KW*d.DilH, p%d.W+d.PadW-tap%d.KW*d.DilW
			if h%d.StrideH == 0 && w%d.StrideW == 0 {
				read = append(read, pixelOf(d.dy, d.yImages(), p/d.W/d.H, h/d.StrideH, w/d.StrideW)...)
				sums, reached = append(sums, dx[p*d.InC:][:d.InC]...), append(reached, p)
			}
		}

		d.e.GemmMixed(sums, read, d.matrix(tap), Gemm{M: len(reached), N: d.InC, K: d.OutC, Accumulate: true})
		for i, p := range reached {
			copy(dx[p*d.InC:][:d.InC], sums[i*d.InC:])
		}
	}
	return dx
}

// weightGradient returns the gradient of the lane that has the given images.
func (d tapDefinition) weightGradient(lane interval) []float32 {
	grid, taps, dw := newTapGrid(&d.Conv), d.KH*d.KW, f32(len(d.w))
	all := interval{lane.from * grid.size(), lane.to * grid.size()}
	for r, runs := 0, pieceCount(all.len(), mixedRun); r < runs; r++ {
		run := all.piece(r, runs)
		dy := d.columns(d.dy, tapView{d.yImages(), 0, 0, 1, 1}, run, 0, true)
		for tap := range taps {
			view, halo, shift := tapView{d.xImages(), tap/d.KW*d.DilH - d.PadH, tap%d.KW*d.DilW - d.PadW, d.StrideH, d.StrideW}, 0, 0
			if grid.shared {
				view.top, view.left = -d.PadH, -d.PadW
				halo, shift = grid.shift(&d.Conv, taps-1), grid.shift(&d.Conv, tap)
			}
			for in, x := range d.columns(d.x, view, run, halo, false) {
				for out := range dy {
					at := (out*d.InC+in)*taps + tap
					dw[at] = dy[out].times(mixedLine{x.values[4*shift:], x.unit}, dw[at])
				}
			}
		}
	}
	return dw
}

// columns quantizes each channel of src over a run of tokens, and over halo further words.
func (d tapDefinition) columns(src []float32, v tapView, run interval, halo int, ofA bool) (lines []mixedLine) {
	grid, quarter := newTapGrid(&d.Conv), pieceCount(run.len(), 4)
	if halo > 0 {
		run.to = pieces(run.to, 1, grid.size())
	}

	pixels, onlyPadding := make([][]float32, 4*(quarter+halo)), true
	for i := range pixels {
		token := run.from + i%4*quarter + i/4
		n, h, w := token/grid.size(), v.top+token/grid.wide%grid.high*v.strideH, v.left+token%grid.wide*v.strideW
		pixels[i] = f32(v.channels)
		if token < run.to && 0 <= h && h < v.height && 0 <= w && w < v.width {
			pixels[i], onlyPadding = pixelOf(src, v.images, n, h, w), false
		}
	}

	notFinite := func(x float32) bool { return math.IsNaN(float64(0 * x)) }
	for ch := range v.channels {
		column, squares := f32(len(pixels)), f32(2*pieceCount(quarter, groupWords))
		for i, pixel := range pixels {
			column[i] = pixel[ch]
			squares[i/2%len(squares)] = fma32(column[i], column[i], squares[i/2%len(squares)])
		}

		line := defineLine(column, squares, 1, ofA)
		// A tap that reads only padding multiplies the first pixel of the image by 0.
		if slices.ContainsFunc(squares, notFinite) || onlyPadding && notFinite(pixelOf(src, v.images, run.from/grid.size(), 0, 0)[ch]) {
			line.unit = nan32
		}
		lines = append(lines, line)
	}
	return lines
}
