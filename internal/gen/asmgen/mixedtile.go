package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// mixedTile writes the kernel of mixed products, which keeps rows x 2 vectors of integer sums in
// registers over the whole of k. It has the registers of int8Tile.
type mixedTile struct {
	int8Tile
	a    []reg.GPVirtual // each is the first of three rows
	aRow reg.GPVirtual
}

// mixedUnroll is the number of words in the body of the inner loop.
const mixedUnroll = 2

// mixedKernel writes the kernel and returns Go that describes it.
func (g *int8Writer) mixedKernel(f layout, form int8Form) string {
	t := &mixedTile{int8Tile: int8Tile{int8Writer: g, form: form, rows: g.isa.rows, vecs: 2}}
	name := "mixedMultiply" + g.suffix(form)
	t.write(g.begin(name, "mixedTile", f))
	return fmt.Sprintf("\nfunc mixed%s() mixedKernel {\nreturn mixedKernel{rows: %d, cols: %d, depth: %d, multiply: %s}\n}\n",
		g.suffix(form), t.rows, t.vecs*g.isa.lanes, mixedUnroll, name)
}

func (t *mixedTile) write(arg func(string) operand.Mem) {
	b, panels, column, width := t.field(arg("b")), t.field(arg("panels")), t.count(0), t.vecs*t.isa.bytes()
	t.aRow = t.field(arg("aRow"))
	t.loadOnes()
	t.Label("panel")
	t.eachRow(arg("ahead"), arg("aheadRow"), column, func(_ int, row operand.Mem) {
		for at := 0; at < width; at += 64 {
			t.PREFETCHT1(row.Offset(at))
		}
	})
	t.start(arg("a"))
	words := t.field(arg("words"))
	t.Label("words")
	for i := range mixedUnroll {
		t.step(operand.Mem{Base: b, Disp: i * width}, 4*i)
	}
	for _, a := range t.a {
		t.ADDQ(operand.Imm(4*mixedUnroll), a)
	}
	t.ADDQ(operand.U32(mixedUnroll*width), b)
	t.SUBQ(operand.Imm(mixedUnroll), words)
	t.JNE(operand.LabelRef("words"))
	t.eachRow(arg("c"), arg("cRow"), column, func(r int, row operand.Mem) {
		for v := range t.vecs {
			t.VMOVUPS(t.sum(r, v), row.Offset(v*t.isa.bytes()))
		}
	})
	t.ADDQ(operand.U32(width), column)
	t.repeat("panel", panels)
	t.end()
}

// eachRow calls f with the place of a column in each row of a matrix.
func (t *mixedTile) eachRow(first, step operand.Mem, column reg.GPVirtual, f func(r int, row operand.Mem)) {
	at := t.field(first)
	t.ADDQ(column, at)
	for r := range t.rows {
		f(r, operand.Mem{Base: at})
		t.ADDQ(step, at)
	}
}

// start points at the first word of the rows, and clears the sums.
func (t *mixedTile) start(first operand.Mem) {
	t.a = []reg.GPVirtual{t.field(first)}
	for len(t.a) < t.rows/3 {
		next := t.GP64()
		t.LEAQ(operand.Mem{Base: t.a[len(t.a)-1], Index: t.aRow, Scale: 2}, next)
		t.ADDQ(t.aRow, next)
		t.a = append(t.a, next)
	}
	for i := range t.rows * t.vecs {
		t.VXORPS(t.vec(i), t.vec(i), t.vec(i))
	}
}

// step adds the products of the words of B at b and those at byte at of the rows.
func (t *mixedTile) step(b operand.Mem, at int) {
	for v := range t.vecs {
		if t.VMOVUPS(b.Offset(v*t.isa.bytes()), t.weights(v)); v*t.isa.bytes()%64 == 0 {
			t.PREFETCHT0(b.Offset(v*t.isa.bytes() + 1024))
		}
	}
	for r := range t.rows {
		word := operand.Mem{Base: t.a[r/3], Disp: at}
		if r%3 > 0 {
			word.Index, word.Scale = t.aRow, uint8(r%3)
		}
		t.VBROADCASTSS(word, t.word())
		t.row(r)
	}
}
