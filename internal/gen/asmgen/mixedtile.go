package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// mixedTile writes the x86 kernel that multiplies the quantized operands of a mixed-precision product. The kernel keeps
// the integer sums for one or two panels of columns in registers. With VNNI, they are int32 sums over the whole inner
// dimension. Without VNNI, they are int16 sums over one short group at a time. The registers are allocated as in
// int8Tile.
type mixedTile struct {
	int8Tile
	arg       func(string) operand.Mem
	b, column reg.GPVirtual
	left      operand.Mem // left counts the output rows that remain to be prefetched.
	// The VNNI kernel prefetches the cache line at the address in line next. lines counts those that remain in its row.
	line, lines reg.GPVirtual
	// finish writes the code that consumes the sums of a panel in the VNNI kernel. If it is nil, they are just stored.
	finish func(*mixedTile)
	panel  reg.GPVirtual // panel is the size of a panel of B in bytes. It is set only when two panels are computed at once.
}

// panelVecs is the width of a panel of B in vectors.
const panelVecs = 2

// groupedRows is the number of rows in the kernel that accumulates in int16. That kernel needs a pointer register for
// each row.
const groupedRows = 6

// mixedUnroll is the unroll factor of the VNNI kernel's inner loop, in 32-bit words.
const mixedUnroll = 2

// mixedKernel writes the mixed-precision kernel for one way of multiplying int8 values, such as VNNI. It returns the Go
// source of a function that describes the kernel to package tensor.
func (g *int8Writer) mixedKernel(f layout, form int8Form) string {
	t := &mixedTile{int8Tile: int8Tile{int8Writer: g, form: form, rows: g.isa.rows, vecs: panelVecs, grouped: form == formPaired}}
	name, depth, more := "mixedMultiply"+g.suffix(form), mixedUnroll, ""
	if t.grouped {
		offsets := "mixedOffsets" + g.suffix(form)
		g.mixedOffsets(g.begin(offsets, "mixedTile", f))
		t.rows, depth = groupedRows, 1
		more = ", offsets: " + offsets
	} else {
		more = t.finishingKernels(f)
	}
	t.arg = g.begin(name, "mixedTile", f)
	t.write()
	return fmt.Sprintf("\nfunc mixed%s() mixedKernel {\nreturn mixedKernel{rows: %d, cols: %d, depth: %d, multiply: %s%s}\n}\n",
		g.suffix(form), t.rows, t.vecs*g.isa.lanes, depth, name, more)
}

// mixedOffsets writes the kernel that appends bias corrections to each quantized row of A, one word per group. The
// corrections cancel the 128 that is added to each byte of B. The kernel handles a whole vector of groups at once.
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

// width returns the size in bytes of one row of a panel of B, which holds one 32-bit word per column.
func (t *mixedTile) width() int { return panelVecs * t.isa.bytes() }

func (t *mixedTile) write() {
	t.b, t.column = t.field(t.arg("b")), t.count(0)
	t.left = t.AllocLocal(8)
	if !t.grouped {
		t.line, t.lines = t.field(t.arg("ahead")), t.count(0)
		t.MOVQ(t.field(t.arg("aheadRows")), t.left)
	}
	if t.grouped && t.isa.wide() {
		t.pairs()
	}
	t.Label("panel")
	t.multiply()
	t.repeat("panel", t.arg("panels"))
	t.end()
}

// pairs writes a loop that computes two panels of columns at once, so that they share the broadcasts of A. Afterwards,
// the kernel returns unless a single panel remains.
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

// multiply computes the next t.vecs vectors of output columns, and advances the pointer into B by one panel.
func (t *mixedTile) multiply() {
	if t.grouped {
		t.sumGroups()
	} else {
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

// prefetchLine prefetches one more cache line of the caller's result, if any remain, and goes through them row by row.
// The lines are spread over the inner loop, because a burst of prefetches hides only half of their latency.
func (t *mixedTile) prefetchLine() {
	t.TESTQ(t.lines, t.lines)
	t.JNE(operand.LabelRef("line"))
	t.CMPQ(t.left, operand.Imm(0))
	t.JEQ(operand.LabelRef("prefetched"))
	t.DECQ(t.left)
	t.MOVQ(t.arg("ahead"), t.line)
	t.MOVQ(t.arg("aheadRow"), t.lines)
	t.ADDQ(t.lines, t.arg("ahead"))
	t.MOVQ(t.arg("aheadLines"), t.lines)

	t.Label("line")
	t.PREFETCHT1(operand.Mem{Base: t.line})
	t.ADDQ(operand.Imm(64), t.line)
	t.DECQ(t.lines)
	t.Label("prefetched")
}

// prefetchLeft prefetches one more row of the caller's result. If all rows have been prefetched, it jumps to the given
// label.
func (t *mixedTile) prefetchLeft(none string) {
	t.DECQ(t.left)
	t.JLT(operand.LabelRef(none))
	row := t.field(t.left)
	t.IMULQ(t.arg("aheadRow"), row)
	t.ADDQ(t.arg("ahead"), row)
	t.prefetchRow(operand.Mem{Base: row, Index: t.column, Scale: 1})
}

// sumWords computes one panel with VNNI, accumulating in int32 over the whole inner dimension.
func (t *mixedTile) sumWords() {
	aRow, thirds := t.field(t.arg("aRow")), []reg.GPVirtual{t.field(t.arg("a"))}
	for len(thirds) < t.rows/3 {
		next := t.GP64()
		t.LEAQ(operand.Mem{Base: thirds[len(thirds)-1], Index: aRow, Scale: 2}, next)
		t.ADDQ(aRow, next)
		thirds = append(thirds, next)
	}
	if t.finish != nil {
		t.startFromOffsets()
	} else {
		for i := range t.rows * t.vecs {
			t.VXORPS(t.vec(i), t.vec(i), t.vec(i))
		}
	}
	words, aNext := t.field(t.arg("words")), t.field(t.arg("aNext"))
	t.Label("words")
	t.prefetchLine()
	t.PREFETCHT1(operand.Mem{Base: aNext})
	t.ADDQ(operand.Imm(uint64(4*t.rows)), aNext) // At this rate, a pair of panels covers the next rows of A.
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
	t.MOVQ(aNext, t.arg("aNext"))
	if t.finish != nil {
		t.finish(t)
	} else {
		t.eachSum(func(sum reg.Physical, c operand.Mem) { t.VMOVUPS(sum, c) })
	}
}

// sumGroups computes one panel without VNNI, accumulating one group of words at a time in int16. The sums of a group
// start from its bias corrections. Its words are visited from last to first, which is the order in which B stores them.
//
// Scalar instructions compete with the multiplications for execution ports, so a single index register serves all rows
// and both loops. Between groups, it holds minus the number of remaining groups.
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
	t.MOVQ(t.field(t.arg("aheadRows")), t.left)
	t.Label(group)
	// Prefetch only one row per group. All rows at once would occupy the CPU's fill buffers, which are needed for B.
	t.prefetchLeft(group + "Sum")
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

// widen converts the int16 sums of a group to int32 and stores them in C. If add is set, it adds them to the sums of
// the earlier groups instead.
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

// rowPointers returns one new register per row of A, which points to the start of that row.
func (t *mixedTile) rowPointers() []reg.GPVirtual {
	rows, step := []reg.GPVirtual{t.field(t.arg("a"))}, t.field(t.arg("aRow"))
	for r := 1; r < t.rows; r++ {
		rows = append(rows, t.GP64())
		t.LEAQ(operand.Mem{Base: rows[r-1], Index: step, Scale: 1}, rows[r])
	}
	return rows
}

// eachSum calls f for each accumulator register, together with its address in the output C.
func (t *mixedTile) eachSum(f func(sum reg.Physical, c operand.Mem)) {
	t.eachRow(t.arg("c"), t.arg("cRow"), t.column, func(r int, row operand.Mem) {
		for v := range t.vecs {
			f(t.sum(r, v), row.Offset(v*t.isa.bytes()))
		}
	})
}

// eachRow calls f for each row of a matrix, with the address of one column in that row. The other arguments hold the
// matrix's address, its row stride, and the column's byte offset.
func (t *mixedTile) eachRow(first, step operand.Mem, column reg.GPVirtual, f func(r int, row operand.Mem)) {
	at := t.field(first)
	t.ADDQ(column, at)
	for r := range t.rows {
		f(r, operand.Mem{Base: at})
		t.ADDQ(step, at)
	}
}

// step multiplies the i-th 32-bit word of B's columns by one word from each row of A, and accumulates the products. The
// flag is true at the start of a group of products that is summed in int16.
func (t *mixedTile) step(i int, first bool, word func(r int) operand.Mem) {
	for v := range t.vecs {
		b := operand.Mem{Base: t.b, Disp: i*t.width() + v%panelVecs*t.isa.bytes()}
		if v >= panelVecs {
			b.Index, b.Scale = t.panel, 1
		}
		t.VMOVUPS(b, t.weights(v))
		if b.Disp%64 == 0 {
			t.PREFETCHT0(b.Offset(1024))
		}
	}
	for r := range t.rows {
		t.VBROADCASTSS(word(r), t.word())
		t.row(r, first)
	}
}
