//go:build !purego

package tensor

import (
	"math"
	mathbits "math/bits"
	"unsafe"

	"golang.org/x/sys/cpu"
)

// model512 returns the AVX-512 kernels with plain Go in place of the assembly: everything
// that chooses among them is then tested on machines with AVX2 as well. nil means that the
// machine lacks even that, which copies into panels use.
func model512() *kernels {
	if !cpu.X86.HasAVX2 || !cpu.X86.HasFMA {
		return nil
	}
	k, plain := avx512(), portable()
	k.name, k.int8 = "model of avx512", plain.int8
	for v := range k.tile {
		for r := range k.tile[v] {
			k.tile[v][r] = func(t *tile) { t.modelTile(r+1, v+1) }
			k.lane[v][r] = func(t *tile) { t.modelLanes(r+1, v+1) }
		}
	}
	for r := range k.wide {
		for i, w := range k.wide[r] {
			k.wide[r][i].run = func(t *tile) { t.modelTile(r+1, w.vecs) }
		}
	}
	for r := range k.transposed {
		k.transposed[r] = func(t *tile) { t.modelTransposed(r + 1) }
		k.transposedBF16[r] = func(t *tile) { t.modelTransposedBF16(r + 1) }
	}
	for form := range k.held {
		for i := range k.held[form] {
			k.held[form][i] = func(t *tile) { t.modelHeld(i+1, form == 1) }
		}
	}
	for r := range k.narrow {
		for c := range k.narrow[r] {
			k.narrow[r][c] = func(n *narrow) { n.model(r+1, c+1) }
		}
	}
	for r := range k.direct {
		for i := range k.direct[r] {
			k.direct[r][i] = func(t *tile) { t.modelDirect(r+1, 1<<i) }
		}
	}
	for v := range k.across {
		for p := range k.across[v] {
			k.across[v][p] = func(a *across) { a.model(p+1, v+1) }
		}
	}
	for i, span := range []int{1, 1, 3} {
		for r := range k.weight[i] {
			k.weight[i][r] = func(g *weigh) { g.model(r+1, span, 1+i%2) }
		}
	}
	k.winograd, k.depthwise = plain.winograd, plain.depthwise
	k.peak, k.vectors, k.philox = plain.peak, plain.vectors, plain.philox
	k.sum64, k.squares64, k.columns, k.columnProducts = plain.sum64, plain.squares64, plain.columns, plain.columnProducts
	return k
}

// lanes512 is the number of floats of a vector.
const lanes512 = 16

// existing returns how many columns of a tile there are.
func (t *tile) existing(vecs int) int {
	if t.mask == nil {
		return lanes512 * vecs
	}
	return lanes512*(vecs-1) + mathbits.OnesCount16(*(*uint16)(t.mask))
}

// ended adds biases that lie at these places and applies max(0, x).
func ended(s float32, colBias, rowBias unsafe.Pointer, relu int) float32 {
	if colBias != nil {
		s += *(*float32)(colBias)
	}
	if rowBias != nil {
		s += *(*float32)(rowBias)
	}
	if relu != 0 {
		s = max32(0, s)
	}
	return s
}

// beside returns p moved by that many bytes, or nil if p is nil.
func beside(p unsafe.Pointer, by uintptr) unsafe.Pointer {
	if p == nil {
		return nil
	}
	return unsafe.Add(p, by)
}

// chained goes on with a chain over n steps of a and b, which lie these distances apart.
func chained(s float32, a, b unsafe.Pointer, aStep, bStep uintptr, n int) float32 {
	for k := range uintptr(n) { // no pointer may ever be behind its memory
		s = fma32(*(*float32)(unsafe.Add(a, k*aStep)), *(*float32)(unsafe.Add(b, k*bStep)), s)
	}
	return s
}

func (t *tile) modelTile(rows, vecs int) {
	for i := range t.panels * rows {
		p, r := uintptr(i/rows), uintptr(i%rows)
		for j, c := range unsafe.Slice((*float32)(unsafe.Add(t.c, p*t.cNext+r*t.cRow)), t.existing(vecs)) {
			column := uintptr(4 * j)
			if t.load == 0 {
				c = 0
			}
			if t.k > 0 { // an empty b has no columns to point at
				c = chained(c, unsafe.Add(t.a, p*t.aNext+r*t.aRow), unsafe.Add(t.b, p*t.bNext+column), t.aCol, t.bRow, t.k)
			}
			c = ended(c, beside(t.colBias, p*t.colBiasNext+column), beside(t.rowBias, p*t.rowBiasNext+4*r), t.relu)
			*(*float32)(unsafe.Add(t.c, p*t.cNext+r*t.cRow+column)) = c
		}
	}
}

func (t *tile) modelLanes(rows, vecs int) {
	tops := unsafe.Slice((*[16]uint32)(t.laneMax), t.lanes)
	for i := range t.panels * rows {
		p, r := uintptr(i/rows), uintptr(i%rows)
		c := unsafe.Slice((*int32)(unsafe.Add(t.c, p*t.cNext+r*t.cRow)), t.existing(vecs))
		for j := range c {
			from := uintptr(0)
			for l, size := range unsafe.Slice((*int)(t.laneSize), t.lanes) {
				g := float32(0)
				if size > 0 {
					a, b := unsafe.Add(t.a, p*t.aNext+r*t.aRow+from*t.aCol), unsafe.Add(t.b, p*t.bNext+uintptr(4*j)+from*t.bRow)
					g = chained(g, a, b, t.aCol, t.bRow, size)
				}
				from += uintptr(size)
				tops[l][j%16] = max(tops[l][j%16], math.Float32bits(abs32(g)))
				c[j] += roundInt(g * math.Float32frombits(uint32(t.scale)))
			}
		}
	}
}

func (t *tile) modelTransposed(rows int) {
	for r := range uintptr(rows) {
		for j := range uintptr(transposedColumns) {
			c := (*float32)(unsafe.Add(t.c, r*t.cRow+4*j))
			s := float32(0)
			if t.load != 0 {
				s = *c
			}
			*c = chained(s, unsafe.Add(t.a, r*t.aRow), unsafe.Add(t.b, j*t.bRow), 4, 4, t.k)
		}
	}
}

func (t *tile) modelTransposedBF16(rows int) {
	var b []float32
	for j := range uintptr(transposedColumns) {
		b = append(b, widened(unsafe.Slice((*uint16)(unsafe.Add(t.b, j*t.bRow)), t.k))...)
	}
	wide := *t
	wide.b, wide.bRow = start(b), uintptr(4*t.k)
	wide.modelTransposed(rows)
}

func (t *tile) modelHeld(steps int, transposed bool) {
	column, step := uintptr(4), t.bRow
	if transposed {
		column, step = t.bRow, 4
	}
	for p := range uintptr(t.panels) {
		for r := range uintptr(t.k) {
			for j := range uintptr(lanes512) {
				c := (*float32)(unsafe.Add(t.c, p*t.cNext+r*t.cRow+4*j))
				s := float32(0)
				if t.load != 0 {
					s = *c
				}
				s = chained(s, unsafe.Add(t.a, r*t.aRow), unsafe.Add(t.b, p*t.bNext+j*column), 4, step, steps)
				*c = ended(s, beside(t.colBias, p*t.colBiasNext+4*j), nil, t.relu)
			}
		}
	}
}

func (n *narrow) model(rows, cols int) {
	depth := n.whole / 4
	if n.mask != nil {
		depth += mathbits.OnesCount16(*(*uint16)(n.mask)) + mathbits.OnesCount16(*(*uint16)(n.mask2))
	}
	for r := range uintptr(n.panels * rows) {
		a := unsafe.Slice((*float32)(unsafe.Add(n.a, r*n.aRow)), depth)
		for j, at := range unsafe.Slice((*int64)(n.bRows), cols) {
			b := unsafe.Slice((*float32)(unsafe.Add(n.b, at)), depth)
			var part [sums]float32
			for k := range (depth + sums - 1) / sums * sums {
				x, y := float32(0), float32(0)
				if k < depth {
					x, y = a[k], b[k]
				}
				part[k%sums] = fma32(x, y, part[k%sums])
			}
			c, s := (*float32)(unsafe.Add(n.c, r*n.cRow+uintptr(4*j))), tree(&part)
			if n.load != 0 {
				s += *c
			}
			*c = ended(s, beside(n.bias, uintptr(4*j)), nil, n.relu)
		}
	}
}

func (t *tile) modelDirect(rows, vecs int) {
	for l := range uintptr(t.lines) {
		for r := range uintptr(rows) {
			for j := range uintptr(t.existing(vecs)) {
				a, b, s := unsafe.Add(t.a, r*t.aRow), unsafe.Add(t.b, l*t.bLine+4*j), float32(0)
				for k, offset := range unsafe.Slice((*int32)(t.offsets), t.k) {
					s = fma32(*(*float32)(unsafe.Add(a, 4*k)), *(*float32)(unsafe.Add(b, offset)), s)
				}
				*(*float32)(unsafe.Add(t.c, l*t.cLine+r*t.cRow+4*j)) = ended(s, nil, beside(t.rowBias, 4*r), t.relu)
			}
		}
	}
}

// padded returns whether the tap of step k lies in the padding for place r of places.
func (a *across) padded(places, r, k int) bool {
	first, last := k%acrossSteps == 0, k%acrossSteps == acrossSteps-1
	switch {
	case first && r == 0:
		return a.left != 0
	case last && r == places-1:
		return a.right != 0
	case places%2 == 0 && (first && r == places/2 || last && r == places/2-1):
		return a.inner != 0
	}
	return false
}

func (a *across) model(places, vecs int) {
	wide := uintptr(4 * lanes512 * vecs)
	for l := range uintptr(a.lines) {
		for r := range places {
			x := unsafe.Add(a.x, l*a.xLine+uintptr(4*r))
			if r >= places/2 {
				x = unsafe.Add(x, a.gap)
			}
			for ch := range uintptr(lanes512 * vecs) {
				s := float32(0)
				for k, offset := range unsafe.Slice((*int32)(a.offsets), a.k) {
					if !a.padded(places, r, k) {
						s = fma32(*(*float32)(unsafe.Add(a.w, uintptr(k)*wide+4*ch)), *(*float32)(unsafe.Add(x, offset)), s)
					}
				}
				if a.edge != 0 && math.Float32bits(s) == 1<<31 {
					a.minus = 1
				}
				if s = ended(s, beside(a.bias, 4*ch), nil, a.relu); int(ch) < a.channels {
					*(*float32)(unsafe.Add(a.c, l*a.cLine+ch*a.cRow+uintptr(4*r))) = s
				}
			}
		}
	}
}

// model does rows of span taps that lie side by side.
func (g *weigh) model(rows, span, vecs int) {
	wide := lanes512 * vecs
	offsets, all := unsafe.Slice((*int32)(g.offsets), rows*span), unsafe.Slice((*float32)(g.sums), rows*span*wide)
	if g.load == 0 {
		clear(all)
	}
	for tap := range rows * span {
		s := all[tap*wide:][:wide]
		x, dy := int(offsets[tap/span*span])+4*(tap%span), 0 // in bytes
		for range g.images {
			for range g.lines {
				for range g.line / 4 {
					for v, d := range unsafe.Slice((*float32)(unsafe.Add(g.dy, dy)), wide) {
						s[v] = fma32(d, *(*float32)(unsafe.Add(g.image, x)), s[v])
					}
					x, dy = x+4, dy+4*wide
				}
				x += g.lineGap
			}
			x += g.imageGap
		}
	}
}
