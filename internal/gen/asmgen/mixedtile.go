package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// mixedTile writes the kernel of mixed products, which keeps rows x 2 vectors of integer sums in
// registers: with VNNI over the whole of k, and otherwise over a group. It has the registers of int8Tile.
type mixedTile struct {
	int8Tile
	arg             func(string) operand.Mem
	a               []reg.GPVirtual // each is the first of three rows
	aRow, b, column reg.GPVirtual
}

// mixedUnroll is the number of words in the body of the inner loop with VNNI.
const mixedUnroll = 2

// mixedKernel writes the kernel and returns Go that describes it.
func (g *int8Writer) mixedKernel(f layout, form int8Form) string {
	t := &mixedTile{int8Tile: int8Tile{int8Writer: g, form: form, rows: g.isa.rows, vecs: 2, grouped: form == formPaired}}
	name, depth, offsets := "mixedMultiply"+g.suffix(form), mixedUnroll, "nil"
	if t.grouped {
		depth, offsets = 1, "mixedOffsets"+g.suffix(form)
		g.mixedOffsets(g.begin(offsets, "mixedTile", f))
	}
	t.arg = g.begin(name, "mixedTile", f)
	t.write()
	return fmt.Sprintf("\nfunc mixed%s() mixedKernel {\nreturn mixedKernel{rows: %d, cols: %d, depth: %d, multiply: %s, offsets: %s}\n}\n",
		g.suffix(form), t.rows, t.vecs*g.isa.lanes, depth, name, offsets)
}

// mixedOffsets writes the kernel offsets of mixedKernel. It sums a vector of groups at once.
func (g *int8Writer) mixedOffsets(arg func(string) operand.Mem) {
	row, rows, groups, words := g.field(arg("a")), g.field(arg("panels")), g.field(arg("groups")), g.field(arg("words"))
	g.Label("row")
	first := g.count(0)
	g.Label("vector")
	at, left, sums := g.GP64(), g.GP64(), g.load(g.splat(0))
	g.LEAQ(operand.Mem{Base: row, Index: first, Scale: 4}, at)
	g.MOVQ(words, left)
	g.Label("word")
	v := g.load(operand.Mem{Base: at})
	g.biasOf(v)
	g.VPSUBW(v, sums, sums)
	g.LEAQ(operand.Mem{Base: at, Index: groups, Scale: 4}, at)
	g.SUBQ(groups, left)
	g.JNE(operand.LabelRef("word"))
	g.VMOVUPS(sums, operand.Mem{Base: at})
	g.ADDQ(operand.Imm(uint64(g.isa.lanes)), first)
	g.CMPQ(first, groups)
	g.JLT(operand.LabelRef("vector"))
	g.ADDQ(arg("aRow"), row)
	g.repeat("row", rows)
	g.end()
}

func (t *mixedTile) width() int { return t.vecs * t.isa.bytes() }

func (t *mixedTile) write() {
	t.b, t.column, t.aRow = t.field(t.arg("b")), t.count(0), t.field(t.arg("aRow"))
	t.Label("panel")
	t.eachRow(t.arg("ahead"), t.arg("aheadRow"), t.column, func(_ int, row operand.Mem) {
		for at := 0; at < t.width(); at += 64 {
			t.PREFETCHT1(row.Offset(at))
		}
	})
	if t.start(t.arg("a")); t.grouped {
		t.sumGroups()
	} else {
		t.sumWords()
	}
	t.ADDQ(operand.U32(t.width()), t.column)
	t.repeat("panel", t.arg("panels"))
	t.end()
}

// sumWords computes a panel, word after word.
func (t *mixedTile) sumWords() {
	words := t.field(t.arg("words"))
	t.Label("words")
	for i := range mixedUnroll {
		b := operand.Mem{Base: t.b, Disp: i * t.width()}
		t.step(b, b.Offset(1024), 4*i)
	}
	t.move(t.ADDQ, operand.Imm(4*mixedUnroll), operand.U32(mixedUnroll*t.width()))
	t.SUBQ(operand.Imm(mixedUnroll), words)
	t.JNE(operand.LabelRef("words"))
	t.eachSum(func(sum reg.Physical, c operand.Mem) { t.VMOVUPS(sum, c) })
}

// sumGroups computes a panel, group after group. Each begins at its offsets, and goes down through its words.
func (t *mixedTile) sumGroups() {
	t.eachSum(func(sum reg.Physical, c operand.Mem) { t.VMOVUPS(sum, c) })
	groups := t.field(t.arg("groups"))
	t.Label("group")
	t.PREFETCHT1(operand.Mem{Base: t.field(t.arg("aNext"))})
	t.ADDQ(operand.Imm(64), t.arg("aNext"))
	aAll, bAll := t.distances("words")
	t.move(t.ADDQ, aAll, bAll)
	for r := range t.rows {
		t.startSums(r, t.wordOf(r, 0))
	}
	aStep, bStep := t.distances("groups")
	words, lead := t.field(t.arg("words")), t.field(t.arg("bLead"))
	t.Label("words")
	t.move(t.SUBQ, aStep, bStep)
	t.step(operand.Mem{Base: t.b}, operand.Mem{Base: t.b, Index: lead, Scale: 1}, 0)
	t.SUBQ(t.arg("groups"), words)
	t.JNE(operand.LabelRef("words"))
	t.VMOVUPS(t.splat(0x00010001), t.word())
	t.eachSum(func(sum reg.Physical, c operand.Mem) {
		t.VPMADDWD(t.word(), sum, sum)
		t.VPADDD(c, sum, sum)
		t.VMOVUPS(sum, c)
	})
	t.move(t.ADDQ, operand.Imm(4), operand.U32(t.width()))
	t.repeat("group", groups)
	t.SUBQ(bStep, t.b)
	_, bAll = t.distances("words")
	t.ADDQ(bAll, t.b)
}

// distances returns the bytes that the number of words in a field takes in A and in B.
func (t *mixedTile) distances(field string) (a, b reg.GPVirtual) {
	a, b = t.GP64(), t.GP64()
	t.IMUL3Q(operand.Imm(4), t.arg(field), a)
	t.IMUL3Q(operand.U32(t.width()), t.arg(field), b)
	return a, b
}

// move applies op to the pointers into A and B.
func (t *mixedTile) move(op func(by, pointer operand.Op), a, b operand.Op) {
	for _, pointer := range t.a {
		op(a, pointer)
	}
	op(b, t.b)
}

// eachSum calls f with each register of sums, and its place in C.
func (t *mixedTile) eachSum(f func(sum reg.Physical, c operand.Mem)) {
	t.eachRow(t.arg("c"), t.arg("cRow"), t.column, func(r int, row operand.Mem) {
		for v := range t.vecs {
			f(t.sum(r, v), row.Offset(v*t.isa.bytes()))
		}
	})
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

// wordOf returns the word at byte at of row r.
func (t *mixedTile) wordOf(r, at int) operand.Mem {
	word := operand.Mem{Base: t.a[r/3], Disp: at}
	if r%3 > 0 {
		word.Index, word.Scale = t.aRow, uint8(r%3)
	}
	return word
}

// step adds the products of the words of B at b and those at byte at of the rows. It prefetches B at ahead.
func (t *mixedTile) step(b, ahead operand.Mem, at int) {
	for v := range t.vecs {
		if t.VMOVUPS(b.Offset(v*t.isa.bytes()), t.weights(v)); v*t.isa.bytes()%64 == 0 {
			t.PREFETCHT0(ahead.Offset(v * t.isa.bytes()))
		}
	}
	for r := range t.rows {
		t.VBROADCASTSS(t.wordOf(r, at), t.word())
		t.row(r)
	}
}
