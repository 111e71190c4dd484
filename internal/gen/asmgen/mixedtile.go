package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// mixedTile writes the kernel of mixed products, which keeps the integer sums of one or two panels in
// registers: with VNNI over the whole of k, and otherwise over a group. It has the registers of int8Tile.
type mixedTile struct {
	int8Tile
	arg       func(string) operand.Mem
	b, column reg.GPVirtual
	left      operand.Mem   // see prefetchLeft
	panel     reg.GPVirtual // its size in bytes, while two are computed at once
}

// panelVecs is the width of a panel of B in vectors.
const panelVecs = 2

// groupedRows is the number of rows of a kernel that sums groups, which has a pointer for each.
const groupedRows = 6

// mixedUnroll is the number of words in the body of the inner loop with VNNI.
const mixedUnroll = 2

// mixedKernel writes the kernel and returns Go that describes it.
func (g *int8Writer) mixedKernel(f layout, form int8Form) string {
	t := &mixedTile{int8Tile: int8Tile{int8Writer: g, form: form, rows: g.isa.rows, vecs: panelVecs, grouped: form == formPaired}}
	name, depth, more := "mixedMultiply"+g.suffix(form), mixedUnroll, ""
	if t.grouped {
		offsets := "mixedOffsets" + g.suffix(form)
		g.mixedOffsets(g.begin(offsets, "mixedTile", f))
		t.rows, depth = groupedRows, 1
		more = ", offsets: " + offsets
	}
	t.arg = g.begin(name, "mixedTile", f)
	t.write()
	return fmt.Sprintf("\nfunc mixed%s() mixedKernel {\nreturn mixedKernel{rows: %d, cols: %d, depth: %d, multiply: %s%s}\n}\n",
		g.suffix(form), t.rows, t.vecs*g.isa.lanes, depth, name, more)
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

// width returns the bytes of one word of a panel.
func (t *mixedTile) width() int { return panelVecs * t.isa.bytes() }

func (t *mixedTile) write() {
	t.b, t.column = t.field(t.arg("b")), t.count(0)
	if t.grouped {
		t.left = t.AllocLocal(8)
	}
	if t.grouped && t.isa.wide() {
		t.pairs()
	}
	t.Label("panel")
	t.multiply()
	t.repeat("panel", t.arg("panels"))
	t.end()
}

// pairs computes two panels at once, which share the broadcasts of A. The kernel ends unless one is left.
func (t *mixedTile) pairs() {
	pair := *t
	pair.vecs, pair.panel = 2*panelVecs, t.GP64()
	t.IMUL3Q(operand.U32(t.width()), t.arg("words"), pair.panel)
	t.Label("pair")
	t.CMPQ(t.arg("panels"), operand.Imm(1))
	t.JEQ(operand.LabelRef("panel"))
	pair.multiply()
	t.ADDQ(pair.panel, t.b)
	t.SUBQ(operand.Imm(2), t.arg("panels"))
	t.JNE(operand.LabelRef("pair"))
	t.end()
}

// multiply computes the next vecs vectors of columns, and moves b by one panel.
func (t *mixedTile) multiply() {
	if t.grouped {
		t.sumGroups()
	} else {
		t.eachRow(t.arg("ahead"), t.arg("aheadRow"), t.column, func(_ int, row operand.Mem) { t.prefetchRow(row) })
		t.sumWords()
	}
	t.ADDQ(operand.U32(t.vecs*t.isa.bytes()), t.column)
}

// prefetchRow prefetches the current columns of a row of the caller's result.
func (t *mixedTile) prefetchRow(row operand.Mem) {
	for at := 0; at < t.vecs*t.isa.bytes(); at += 64 {
		t.PREFETCHT1(row.Offset(at))
	}
}

// prefetchLeft prefetches one of the rows of the caller's result that are left, or jumps to a label.
func (t *mixedTile) prefetchLeft(none string) {
	t.DECQ(t.left)
	t.JLT(operand.LabelRef(none))
	row := t.field(t.left)
	t.IMULQ(t.arg("aheadRow"), row)
	t.ADDQ(t.arg("ahead"), row)
	t.prefetchRow(operand.Mem{Base: row, Index: t.column, Scale: 1})
}

// sumWords computes a panel, word after word.
func (t *mixedTile) sumWords() {
	aRow, thirds := t.field(t.arg("aRow")), []reg.GPVirtual{t.field(t.arg("a"))}
	for len(thirds) < t.rows/3 {
		next := t.GP64()
		t.LEAQ(operand.Mem{Base: thirds[len(thirds)-1], Index: aRow, Scale: 2}, next)
		t.ADDQ(aRow, next)
		thirds = append(thirds, next)
	}
	for i := range t.rows * t.vecs {
		t.VXORPS(t.vec(i), t.vec(i), t.vec(i))
	}
	words := t.field(t.arg("words"))
	t.Label("words")
	for i := range mixedUnroll {
		t.step(i, false, func(r int) operand.Mem {
			if r%3 == 0 {
				return operand.Mem{Base: thirds[r/3], Disp: 4 * i}
			}
			return operand.Mem{Base: thirds[r/3], Index: aRow, Scale: uint8(r % 3), Disp: 4 * i}
		})
	}
	for _, row := range thirds {
		t.ADDQ(operand.Imm(4*mixedUnroll), row)
	}
	t.ADDQ(operand.U32(mixedUnroll*t.width()), t.b)
	t.SUBQ(operand.Imm(mixedUnroll), words)
	t.JNE(operand.LabelRef("words"))
	t.eachSum(func(sum reg.Physical, c operand.Mem) { t.VMOVUPS(sum, c) })
}

// sumGroups computes a panel, group after group. Each begins at its offsets, and goes down through its words,
// which is the order of B. Scalar instructions take the place of products, so one index serves all rows
// and both loops: between groups, it is minus the number of groups that are left.
func (t *mixedTile) sumGroups() {
	group, words, summed := fmt.Sprint("group", t.vecs), fmt.Sprint("words", t.vecs), fmt.Sprint("summed", t.vecs)
	rows, groups, index := t.rowPointers(), t.field(t.arg("groups")), t.count(0)
	word := func(r int) operand.Mem { return operand.Mem{Base: rows[r], Index: index, Scale: 4} }
	step := func(first bool) {
		t.step(0, first, word)
		t.ADDQ(operand.U32(t.width()), t.b)
		t.SUBQ(groups, index)
	}
	t.SUBQ(groups, index)
	t.MOVQ(operand.I32(t.rows), t.left)
	t.Label(group)
	t.prefetchLeft(group + "Sum") // all rows at once would occupy the fill buffers that B needs
	t.Label(group + "Sum")
	t.PREFETCHT1(operand.Mem{Base: t.field(t.arg("aNext"))})
	t.ADDQ(operand.Imm(64), t.arg("aNext"))
	t.ADDQ(t.arg("words"), index)
	t.ADDQ(groups, index)
	for r := range t.rows {
		t.startGroup(r, word(r))
	}
	t.SUBQ(groups, index)
	t.CMPQ(index, t.arg("used"))
	t.JLT(operand.LabelRef(group + "First"))
	t.ADDQ(operand.U32(t.width()), t.b)
	t.SUBQ(groups, index)
	t.Label(group + "First")
	step(true)
	t.JLT(operand.LabelRef(summed))
	t.Label(words)
	step(false)
	t.JGE(operand.LabelRef(words))
	t.Label(summed)
	done := t.GP64()
	t.MOVQ(index, done)
	t.ADDQ(groups, done)
	t.JNE(operand.LabelRef(group + "Add"))
	t.widen(false)
	t.JMP(operand.LabelRef(group + "Next"))
	t.Label(group + "Add")
	t.widen(true)
	t.Label(group + "Next")
	t.INCQ(index)
	t.JNE(operand.LabelRef(group))

	t.Label(group + "Rest")
	t.prefetchLeft(group + "Done")
	t.JMP(operand.LabelRef(group + "Rest"))
	t.Label(group + "Done")
}

// widen stores the sums of a group in C as int32, or adds them to those of earlier groups.
func (t *mixedTile) widen(add bool) {
	t.VBROADCASTSS(t.splat(0x00010001), t.word())
	t.eachSum(func(sum reg.Physical, c operand.Mem) {
		t.VPMADDWD(t.word(), sum, sum)
		if add {
			t.VPADDD(c, sum, sum)
		}
		t.VMOVUPS(sum, c)
	})
}

// rowPointers returns a new register for each row of A.
func (t *mixedTile) rowPointers() []reg.GPVirtual {
	rows, step := []reg.GPVirtual{t.field(t.arg("a"))}, t.field(t.arg("aRow"))
	for r := 1; r < t.rows; r++ {
		rows = append(rows, t.GP64())
		t.LEAQ(operand.Mem{Base: rows[r-1], Index: step, Scale: 1}, rows[r])
	}
	return rows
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

// step adds the products of word i of B and a word of each row, which may be the first of a group.
func (t *mixedTile) step(i int, first bool, word func(r int) operand.Mem) {
	for v := range t.vecs {
		b := operand.Mem{Base: t.b, Disp: i*t.width() + v%panelVecs*t.isa.bytes()}
		if v >= panelVecs {
			b.Index, b.Scale = t.panel, 1
		}
		if t.VMOVUPS(b, t.weights(v)); b.Disp%64 == 0 {
			t.PREFETCHT0(b.Offset(1024))
		}
	}
	for r := range t.rows {
		t.VBROADCASTSS(word(r), t.word())
		t.row(r, first)
	}
}
