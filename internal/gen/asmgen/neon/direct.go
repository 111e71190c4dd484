package neon

import "fmt"

// DirectShape is the image area that a convolution tile covers. Lines is the number of image rows, and Per is the
// number of vectors of pixels in each row.
type DirectShape struct{ Per, Lines int }

// DirectShapes lists the shapes of the convolution tiles for the given number of output channels, narrowest first.
// Every shape has at least eight accumulators, to hide the latency of a multiply-add. All instruction sets use the same
// shapes.
func DirectShapes(rows int) []DirectShape {
	switch {
	case rows == 1:
		return []DirectShape{{1, 8}, {2, 4}, {4, 2}}
	case rows <= 3:
		return []DirectShape{{1, 4}, {2, 2}, {4, 1}}
	}
	return []DirectShape{{1, 2}, {2, 1}}
}

// Directs writes the convolution kernels that read the image in place, without an im2col copy. They compute a matrix
// product whose right operand B is the image: the data for filter tap k starts at b + offsets[k]. The columns of a tile
// are pixels from one or more image rows.
func Directs(f map[string]Layout) *Asm {
	a := New("direct")
	table := "\n// directs_neon lists the kernels by rows and by vectors of a line: 1, 2, 4.\nfunc directs_neon() [][]func(*tile) {\n\treturn [][]func(*tile){\n"
	for r := 1; r <= rows; r++ {
		table += "\t\t{"
		for i, s := range DirectShapes(r) {
			name := fmt.Sprintf("direct%dx%dx%d_neon", r, s.Lines, s.Per)
			a.direct(name, r, s, f["tile"])
			table += map[bool]string{true: ", "}[i > 0] + name
		}
		table += "},\n"
	}
	a.Go(table + "\t}\n}\n")
	return a
}

// direct writes one convolution kernel that reads the image in place. Each row of its tile is an output channel, and
// spans several image rows. tile.vecs is the number of vectors per image row, and the accumulators of a channel are
// ordered by image row.
type direct struct {
	tile
	lines int
	bs    []Reg // bs holds the input address for each image row of the tile.
	left  Reg   // left counts the remaining image rows.
}

func (a *Asm) direct(name string, rows int, s DirectShape, f Layout) {
	a.Func(name, "tile", f, 0)
	d := &direct{tile: tile{Asm: a, rows: rows, vecs: s.Per}, lines: s.Lines}
	for range rows {
		d.acc = append(d.acc, a.Vs(2*s.Per*s.Lines))
		d.as = append(d.as, a.R())
	}
	d.av, d.bv = a.Vs(rows), a.Vs(2)
	d.b, d.c, d.left = d.Load("b"), d.Load("c"), d.Load("lines")
	prefetchX, prefetchY := d.Load("prefetchX"), d.Load("prefetchY")
	d.Label("lines")
	first, offsets := d.Load("a"), d.Load("offsets")
	d.rowsOfA(first)
	d.FreeR(first)
	d.bs = d.linesOf(d.b, "bLine")
	d.k = d.Load("k")
	d.clear()
	d.taps(offsets, func() {
		for i, p := range []Reg{prefetchX, prefetchY} {
			d.I("PRFM (%v), PLDL1KEEP", p)
			d.AddField([]string{"prefetchXStep", "prefetchYStep"}[i], p)
		}
	})
	d.FreeR(append(d.bs, offsets, d.k)...)
	d.store()
	d.next(d.b, "bLine")
	d.next(d.c, "cLine")
	d.I("SUBS $%d, %v", d.lines, d.left)
	d.I("BGT lines")
	d.I("RET")
}

// next advances the pointer p past the image rows of one tile. step is the name of the argument that holds the row
// stride.
func (d *direct) next(p Reg, step string) {
	for range d.lines {
		d.AddField(step, p)
	}
}

// linesOf returns the start address of each image row of the tile, given the address of the first row. If fewer image
// rows remain than the tile covers, the last one is repeated.
func (d *direct) linesOf(first Reg, step string) []Reg {
	all := []Reg{d.R()}
	d.I("MOVD %v, %v", first, all[0])
	if d.lines == 1 {
		return all
	}
	by := d.Load(step)
	for l := 1; l < d.lines; l++ {
		d.I("CMP $%d, %v", l, d.left)
		d.I("CSEL GT, %v, ZR, %v", by, by)
		all = append(all, d.R())
		d.I("ADD %v, %v, %v", by, all[l-1], all[l])
	}
	d.FreeR(by)
	return all
}

// taps writes the loop over the filter taps, which is unrolled four times. prefetch emits the prefetches for each
// unrolled iteration.
func (d *direct) taps(offsets Reg, prefetch func()) {
	at, line := d.R(), d.R()
	step := func(i int) {
		d.I("MOVW.P 4(%v), %v", offsets, at)
		for l, b := range d.bs {
			d.I("ADD %v, %v, %v", b, at, line)
			for v := range d.vecs {
				d.LoadPair(line, 32*v, d.bv[0], d.bv[1])
				for half, b := range d.bv {
					for r, a := range d.av {
						d.MulAdd(d.acc[r][2*(l*d.vecs+v)+half], b, a, i)
					}
				}
			}
		}
	}
	d.I("SUBS $4, %v", d.k)
	d.I("BLT few")
	d.Label("steps")
	prefetch()
	for r, a := range d.as {
		d.I("FMOVQ.P 16(%v), %s", a, d.av[r].F())
	}
	for i := range 4 {
		step(i)
	}
	d.I("SUBS $4, %v", d.k)
	d.I("BGE steps")
	d.Label("few")
	d.I("ADDS $4, %v", d.k)
	d.I("BEQ summed")
	d.Label("one")
	for r, a := range d.as {
		d.I("FMOVS.P 4(%v), %s", a, d.av[r].F())
	}
	step(0)
	d.I("SUBS $1, %v", d.k)
	d.I("BNE one")
	d.Label("summed")
	d.FreeR(at, line)
}

// store adds the optional bias, applies the optional ReLU, and stores the tile.
func (d *direct) store() {
	d.rowBias = d.Load("rowBias")
	d.I("CBZ %v, noRowBias", d.rowBias)
	d.addRowBias()
	d.Label("noRowBias")
	d.FreeR(d.rowBias)
	d.rectify()
	cs, step := d.linesOf(d.c, "cLine"), d.Load("cRow")
	d.parts("store", func(last *Part) {
		at := d.R()
		for l, c := range cs {
			d.I("MOVD %v, %v", c, at)
			for r := range d.rows {
				for v := range d.vecs {
					i := 2 * (l*d.vecs + v)
					d.put(last, v, d.acc[r][i], d.acc[r][i+1], at)
				}
				if r < d.rows-1 {
					d.I("ADD %v, %v", step, at)
				}
			}
		}
		d.FreeR(at)
	})
	d.FreeR(append(cs, step)...)
}
