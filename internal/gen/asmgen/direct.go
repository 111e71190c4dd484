package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"

	"github.com/lockstep-ml/lockstep/internal/gen/asmgen/neon"
)

func directName(rows int, s neon.DirectShape) string {
	return fmt.Sprintf("direct%dx%dx%d", rows, s.Lines, s.Per)
}

// directs writes the convolution kernels that read the image in place, without an im2col copy. They compute a matrix
// product whose right operand B is the image: the data for filter tap k starts at b + offsets[k]. The columns of a tile
// are pixels from one or more image rows.
func directs(c *build.Context, s isa, f layout) {
	for rows := 1; rows <= s.rows; rows++ {
		for _, shape := range neon.DirectShapes(rows) {
			d := &direct{tile: tile{Context: c, isa: s, f: f, rows: rows, vecs: shape.Per}, shape: shape}
			d.write()
		}
	}
}

// directTable returns the Go source of the table of kernels that directs writes.
func directTable(s isa) string {
	text := fmt.Sprintf("\n// directs_%s lists the kernels by rows and by vectors of a line: 1, 2, 4.\nfunc directs_%[1]s() [][]func(*tile) {\n\treturn [][]func(*tile){\n", s.name)
	for rows := 1; rows <= s.rows; rows++ {
		text += "\t\t{"
		for i, shape := range neon.DirectShapes(rows) {
			if i > 0 {
				text += ", "
			}
			text += directName(rows, shape) + "_" + s.name
		}
		text += "},\n"
	}
	return text + "\t}\n}\n"
}

// direct writes one convolution kernel that reads the image in place. Each row of its tile is an output channel, and
// spans several image rows. tile.vecs is the number of vectors per image row, and the accumulators of a channel are
// ordered by image row.
type direct struct {
	tile
	shape    neon.DirectShape
	bs       []reg.GPVirtual // bs holds the input address for each image row of the tile.
	offsets  reg.GPVirtual
	prefetch prefetcher
}

func (d *direct) write() {
	d.t = function(d.Context, directName(d.rows, d.shape)+"_"+d.name, "tile")
	d.acc = make([][]reg.VecVirtual, d.rows)
	for r := range d.acc {
		for range d.shape.Per * d.shape.Lines {
			d.acc[r] = append(d.acc[r], d.vec(d.Context))
		}
	}
	d.local = d.AllocLocal(8 * len(directFrameArgs))
	for i, name := range directFrameArgs {
		d.MOVQ(d.load(name), d.local.Offset(8*i))
	}
	d.prefetch = newPrefetcher(&d.tile, tapSteps)
	d.Label("lines")
	d.bs = d.linesOf("b", "bLine")
	d.a = d.rowsOfA(d.load("a"))
	d.offsets, d.k = d.load("offsets"), d.load("k")
	d.clear()
	d.loop("k", tapSteps, d.step)
	d.finish()
	step := d.GP64()
	for i, name := range []string{"bLine", "cLine"} {
		d.MOVQ(d.field(name), step)
		d.IMUL3Q(operand.Imm(uint64(d.shape.Lines)), step, step)
		d.ADDQ(step, d.local.Offset(8*i))
	}
	d.SUBQ(operand.Imm(uint64(d.shape.Lines)), d.local.Offset(16))
	d.JGT(operand.LabelRef("lines"))
	d.VZEROUPPER()
	d.RET()
}

// directFrameArgs lists the arguments that a direct convolution kernel modifies, and therefore copies to its stack
// frame.
var directFrameArgs = []string{"b", "c", "lines"}

// linesOf returns the start address of each image row of the tile, in the input (name "b") or in the output (name "c").
// If fewer image rows remain than the tile covers, the last one is repeated.
func (d *direct) linesOf(name, step string) []reg.GPVirtual {
	at := d.local
	if name == "c" {
		at = d.local.Offset(8)
	}
	all := []reg.GPVirtual{d.GP64()}
	d.MOVQ(at, all[0])
	if d.shape.Lines == 1 {
		return all
	}
	by, none := d.load(step), d.GP64()
	d.XORQ(none, none)
	for l := 1; l < d.shape.Lines; l++ {
		d.CMPQ(d.local.Offset(16), operand.Imm(uint64(l)))
		d.CMOVQLE(none, by)
		p := d.GP64()
		d.LEAQ(operand.Mem{Base: all[l-1], Index: by, Scale: 1}, p)
		all = append(all, p)
	}
	return all
}

// step accumulates one filter tap. A tile with up to three output channels keeps their weights in registers and loads
// the image vectors one by one. A larger tile keeps the image vectors in registers and loads the weights one by one.
func (d *direct) step() {
	i := d.prefetch.next()
	at := d.GP64()
	d.MOVLQSX(operand.Mem{Base: d.offsets, Disp: 4 * i}, at)
	a := func(r int) operand.Mem {
		m := d.rowOfA(r)
		m.Disp = 4 * i
		return m
	}
	b := func(v int) operand.Mem {
		return operand.Mem{Base: d.bs[v/d.shape.Per], Index: at, Scale: 1, Disp: v % d.shape.Per * d.bytes()}
	}
	if d.rows > 3 {
		d.manyRows(a, b)
	} else {
		d.fewRows(a, b)
	}
	d.prefetch.emit(d.Context)
	if n := d.prefetch.done(); n > 0 {
		d.ADDQ(operand.I32(4*n), d.offsets)
		d.ADDQ(operand.I32(4*n), d.a)
	}
}

func (d *direct) manyRows(a, b func(int) operand.Mem) {
	var bv [16]reg.VecVirtual
	for i := range d.acc[0] {
		bv[i] = d.vec(d.Context)
		d.VMOVUPS(b(i), bv[i])
	}
	for r := range d.rows {
		x := d.vec(d.Context)
		d.VBROADCASTSS(a(r), x)
		for i := range d.acc[r] {
			d.VFMADD231PS(bv[i], x, d.acc[r][i])
		}
	}
}

func (d *direct) fewRows(a, b func(int) operand.Mem) {
	var av [3]reg.VecVirtual
	for r := range d.rows {
		av[r] = d.vec(d.Context)
		d.VBROADCASTSS(a(r), av[r])
	}
	for i := range d.acc[0] {
		if d.rows == 1 {
			d.VFMADD231PS(b(i), av[0], d.acc[0][i])
			continue
		}
		v := d.vec(d.Context)
		d.VMOVUPS(b(i), v)
		for r := range d.rows {
			d.VFMADD231PS(v, av[r], d.acc[r][i])
		}
	}
}

// finish adds the bias, applies the optional ReLU, and stores the tile. It also prefetches the output of the next tile,
// so that the stores there do not stall.
func (d *direct) finish() {
	x, p := d.vec(d.Context), d.load("rowBias")
	d.TESTQ(p, p)
	d.JEQ(operand.LabelRef("noRowBias"))
	for r, row := range d.acc {
		d.VBROADCASTSS(operand.Mem{Base: p, Disp: 4 * r}, x)
		for _, v := range row {
			d.VADDPS(x, v, v)
		}
	}
	d.Label("noRowBias")
	d.rectify(x)
	cs, step, line := d.linesOf("c", "cLine"), d.load("cRow"), d.load("cLine")
	d.parts("store", func(last *mask) {
		for l, c := range cs {
			at := d.GP64()
			d.MOVQ(c, at)
			for r := range d.rows {
				for v := range d.vecs {
					if v*d.bytes()%64 == 0 {
						d.PREFETCHT0(operand.Mem{Base: at, Index: line, Scale: uint8(d.shape.Lines), Disp: v * d.bytes()})
					}
					d.put(last, v, d.acc[r][l*d.vecs+v], operand.Mem{Base: at, Disp: v * d.bytes()})
				}
				if r < d.rows-1 {
					d.ADDQ(step, at)
				}
			}
		}
	})
}
