package tensor

import (
	"math"
	"unsafe"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// portable returns the kernels that are written in pure Go, for machines that cannot run the assembly.
func portable() *kernels {
	k := &kernels{name: "portable", width: 8, rows: 8, masks: counts(), masks8: counts()}
	for v := range k.tile {
		for r := range k.rows {
			k.tile[v] = append(k.tile[v], func(t *tile) { t.run(r+1, v+1) })
			k.lane[v] = append(k.lane[v], func(t *tile) { t.runLanes(r+1, v+1) })
		}
	}
	k.narrow = [][]func(*narrow){{(*narrow).run}}
	for r := range k.rows {
		k.weight[0] = append(k.weight[0], func(g *weigh) { g.run(r+1, 1) })
		k.weight[1] = append(k.weight[1], func(g *weigh) { g.run(r+1, 2) })
		k.weight[2] = append(k.weight[2], func(g *weigh) { g.run(3*r+3, 1) })
	}
	for v := range k.copy {
		k.copy[v] = func(p *pack) { p.copyRows(v + 1) }
	}
	for i := range k.winograd {
		k.winograd[i] = (*transform).run
	}
	k.depthwise, k.int8 = (*stencil).run, portableInt8()
	k.panels = (*pack).panels
	k.sum64, k.squares64 = (*vector).sum64, (*vector).squares64
	k.columns, k.columnProducts = (*vector).columns, (*vector).columnProducts
	k.line = [2]func(*pack){func(p *pack) { p.copyLines(8) }, func(p *pack) { p.copyLines(16) }}
	k.transpose, k.taps, k.gather = (*pack).transpose, (*pack).taps, (*pack).gather
	k.peak, k.vectors, k.philox = (*pack).peak, vectors_portable(), (*vector).philox
	return k
}

// counts returns the masks for the portable kernels. Entry n simply points to the integer n.
func counts() *[17]unsafe.Pointer {
	m := new([17]unsafe.Pointer)
	for n := range m {
		m[n] = unsafe.Pointer(&[]int{n}[0])
	}
	return m
}

func at32(p unsafe.Pointer, offset uintptr) *float32 { return (*float32)(unsafe.Add(p, offset)) }

// columns returns the number of valid columns in a tile that is vecs vectors wide.
func (t *tile) columns(vecs int) int {
	if t.mask == nil {
		return 8 * vecs
	}
	return 8*(vecs-1) + *(*int)(t.mask)
}

// run is the pure Go implementation of the matrix product kernel, kernels.tile. It processes eightsDeep steps of k at a
// time and keeps the sums in C in between, so that each row of B is converted to float64 only once.
func (t *tile) run(rows, vecs int) {
	var e eights
	for v := uintptr(0); v < uintptr(vecs); v++ {
		cols := min(t.columns(vecs)-8*int(v), 8)
		for k := 0; k == 0 || k < t.k; k += eightsDeep {
			for i := range uintptr(t.panels * rows) {
				p, r := i/uintptr(rows), i%uintptr(rows)
				if i == 0 || r == 0 && t.bNext != 0 {
					e.load(t.b, p*t.bNext+32*v+uintptr(k)*t.bRow, t.bRow, min(t.k-k, eightsDeep))
				}
				c := unsafe.Slice(at32(t.c, p*t.cNext+r*t.cRow+32*v), cols)
				var s [8]float32
				if t.load != 0 || k > 0 {
					copy(s[:], c)
				}
				e.chains(&s, t.a, p*t.aNext+r*t.aRow+uintptr(k)*t.aCol, t.aCol)
				if k+eightsDeep >= t.k {
					t.end(s[:cols], p*t.colBiasNext+32*v, p*t.rowBiasNext+4*r)
				}
				copy(c, s[:])
			}
		}
	}
}

// end adds the biases to the finished sums s of one row, and applies the ReLU if requested. col and row are byte
// offsets into the column biases and the row biases.
func (t *tile) end(s []float32, col, row uintptr) {
	for j := range s {
		if t.colBias != nil {
			s[j] += *at32(t.colBias, col+uintptr(4*j))
		}
		if t.rowBias != nil {
			s[j] += *at32(t.rowBias, row)
		}
		if t.relu != 0 {
			s[j] = max32(0, s[j])
		}
	}
}

// run is the pure Go implementation of kernels.narrow. It computes one column of C, one row at a time.
func (n *narrow) run() {
	for i := range uintptr(n.panels) {
		var p [sums]float32
		for at := 0; at < n.whole; at += 4 * sums {
			n.add(&p, i*n.aRow, uintptr(at), sums)
		}
		if n.mask != nil {
			n.add(&p, i*n.aRow, uintptr(n.whole), *(*int)(n.mask)+*(*int)(n.mask2))
		}
		c := at32(n.c, i*n.cRow)
		t := tile{colBias: n.bias, relu: n.relu}
		s := [1]float32{tree(&p)}
		if n.load != 0 {
			s[0] = *c + s[0]
		}
		t.end(s[:], 0, 0)
		*c = s[0]
	}
}

// add accumulates the next depth products of one row, at most 16, in the partial sums p.
func (n *narrow) add(p *[sums]float32, a, at uintptr, depth int) {
	for k := range p {
		var x, y float32
		if k < depth {
			x, y = *at32(n.a, a+at+uintptr(4*k)), *at32(n.b, uintptr(*(*int64)(n.bRows))+at+uintptr(4*k))
		}
		p[k] = fma32(x, y, p[k])
	}
}

// run is the pure Go implementation of kernels.weight, which accumulates the weight gradient of a convolution.
func (g *weigh) run(taps, vecs int) {
	var e eights
	sums, offsets := unsafe.Slice((*[8]float32)(g.sums), taps*vecs), unsafe.Slice((*int32)(g.offsets), taps)
	if g.load == 0 {
		clear(sums)
	}
	for v := range vecs {
		x, dy := 0, 32*v
		for range g.images {
			for range g.lines {
				for n := g.line / 4; n > 0; n -= e.n {
					e.load(g.dy, uintptr(dy), uintptr(32*vecs), min(n, eightsDeep))
					for i, offset := range offsets {
						e.chains(&sums[i*vecs+v], g.image, uintptr(x+int(offset)), 4)
					}
					x, dy = x+4*e.n, dy+32*vecs*e.n
				}
				x += g.lineGap
			}
			x += g.imageGap
		}
	}
}

// runLanes is the pure Go implementation of kernels.lane. It computes the tiles separately for each lane (slice of the
// batch), quantizes them, and adds the integers to C.
func (t *tile) runLanes(rows, vecs int) {
	var e eights
	first, tops := 0, unsafe.Slice((*[16]uint32)(t.laneMax), t.lanes)
	for l, size := range unsafe.Slice((*int)(t.laneSize), t.lanes) {
		for i := range uintptr(t.panels * vecs) {
			p, v := i/uintptr(vecs), i%uintptr(vecs)
			var s [8][8]float32
			for k := first; k < first+size; k += eightsDeep {
				e.load(t.b, p*t.bNext+32*v+uintptr(k)*t.bRow, t.bRow, min(first+size-k, eightsDeep))
				for r := range uintptr(rows) {
					e.chains(&s[r], t.a, p*t.aNext+r*t.aRow+uintptr(k)*t.aCol, t.aCol)
				}
			}
			cols := min(t.columns(vecs)-8*int(v), 8)
			for r := range uintptr(rows) {
				t.addLane(unsafe.Slice((*int32)(unsafe.Add(t.c, p*t.cNext+r*t.cRow+32*v)), cols), &s[r], &tops[l][0])
			}
		}
		first += size
	}
}

// addLane scales and rounds the sums s, and adds them to the integers c. It also raises *top to the largest magnitude
// in s, as float32 bits.
func (t *tile) addLane(c []int32, s *[8]float32, top *uint32) {
	scale := math.Float32frombits(uint32(t.scale))
	for j, v := range s[:len(c)] {
		*top = max(*top, math.Float32bits(v)&^(1<<31))
		c[j] += roundInt(v * scale)
	}
}

func (p *pack) copyRows(vecs int) {
	n := 8*(vecs-1) + *(*int)(p.mask)
	for i := range uintptr(p.n) {
		dst := unsafe.Slice((*float32)(unsafe.Add(p.dst, i*p.dstStep)), 8*vecs)
		clear(dst[copy(dst, unsafe.Slice((*float32)(unsafe.Add(p.src, i*p.srcStep)), n)):])
	}
}

func (p *pack) panels() {
	for i := range uintptr(p.n) {
		for j := range uintptr(p.first) {
			*(*[16]float32)(unsafe.Add(p.dst, j*p.dstStep+64*i)) = *(*[16]float32)(unsafe.Add(p.src, i*p.srcStep+64*j))
		}
	}
}

func (p *pack) transpose() {
	rows := (*[8]unsafe.Pointer)(p.rows)
	for k := range uintptr(p.n) {
		dst := (*[8]float32)(unsafe.Add(p.dst, k*p.dstStep))
		for j := range dst {
			dst[j] = *at32(rows[j], 4*k)
		}
	}
}

func (p *pack) taps() {
	mask, mask2 := (*[8]int32)(p.mask), (*[8]int32)(p.mask2)
	for k, offset := range unsafe.Slice((*int32)(p.offsets), p.n) {
		dst := (*[8]float32)(unsafe.Add(p.dst, uintptr(k)*p.dstStep))
		for j := range dst {
			switch {
			case mask[j] != 0:
				dst[j] = *at32(p.src, uintptr(p.first+int(offset)+4*j))
			case mask2[j] != 0:
				dst[j] = *at32(p.src, uintptr(p.second+int(offset)+4*j))
			default:
				dst[j] = 0
			}
		}
	}
}

func (p *pack) copyLines(cols int) {
	for k, offset := range unsafe.Slice((*int32)(p.offsets), p.n) {
		dst := unsafe.Slice((*float32)(unsafe.Add(p.dst, uintptr(k)*p.dstStep)), cols)
		copy(dst, unsafe.Slice(at32(p.src, uintptr(p.first+int(offset))), cols))
	}
}

func (p *pack) gather() {
	columns := (*[8]int32)(p.columns)
	for k, offset := range unsafe.Slice((*int32)(p.offsets), p.n) {
		dst := (*[8]float32)(unsafe.Add(p.dst, uintptr(k)*p.dstStep))
		for j, c := range columns {
			dst[j] = *at32(p.src, uintptr(offset+c))
		}
	}
}

func (p *pack) peak() {
	e, s, x := eights{n: 24}, [8]float32{}, float32(1)
	for range p.n {
		e.chains(&s, unsafe.Pointer(&x), 0, 0)
	}
	p.first = int(s[0])
}

func (v *vector) philox() {
	stream := philox.Stream{Key: [2]uint32{uint32(v.s0), uint32(v.s1)}, Step: [2]uint32{uint32(v.s3), uint32(v.s4)}}
	blocks := unsafe.Slice((*[4]uint32)(v.p), 8*v.n)
	for i := range blocks {
		blocks[i] = stream.Block(v.s2 + uint64(i))
	}
}

func (v *vector) sum64() {
	p := (*[sums]float64)(v.p)
	for i, x := range unsafe.Slice((*float32)(v.x), sums*v.n) {
		p[i%sums] += float64(x)
	}
}

func (v *vector) squares64() {
	p := (*[sums]float64)(v.p)
	for i, x := range unsafe.Slice((*float32)(v.x), sums*v.n) {
		p[i%sums] += float64(float64(x) * float64(x))
	}
}

func (v *vector) columns() {
	p := unsafe.Slice((*float32)(v.p), v.n)
	for r := range uintptr(v.s1) {
		for i, x := range unsafe.Slice((*float32)(unsafe.Add(v.x, r*uintptr(v.s0))), v.n) {
			p[i] += x
		}
	}
}

func (v *vector) columnProducts() {
	p := unsafe.Slice((*float32)(v.p), v.n)
	for r := range uintptr(v.s1) {
		y := unsafe.Slice((*float32)(unsafe.Add(v.y, r*uintptr(v.s0))), v.n)
		for i, x := range unsafe.Slice((*float32)(unsafe.Add(v.x, r*uintptr(v.s0))), v.n) {
			p[i] += float32(x * y[i])
		}
	}
}
