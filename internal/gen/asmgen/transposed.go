package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// transposedKernels writes products of few rows of A and a B that is stored transposed:
// blocks of 16 columns by 8 steps of k are transposed in registers and used right away. Such a
// block costs 32 instructions in the two places of products, 34 for one row, and each
// row 8: the one thing that it waits for while B is in the first or second cache.
// Every vector is made from 16 others by twos, which takes four of them. Pieces of
// rows copied side by side would save one or two, but copies take longer than that:
// loads are not free either while both places are taken.
func transposedKernels(c *build.Context, s isa, f layout) {
	for rows := 1; rows <= s.rows; rows++ {
		for _, bf16 := range []bool{false, true} {
			t := &transposed{tile: tile{Context: c, isa: s, f: f, rows: rows, vecs: 2}, format: formatOfB{bf16: bf16}}
			if rows > 7 || bf16 && rows > 4 { // enough chains to hide the time that one product takes
				t.vecs = 1
			}
			t.write()
		}
	}
}

// transposedTable is Go that lists the kernels.
func transposedTable(s isa) string {
	rows := 1
	if s.wide() {
		rows = s.rows
	}
	text := fmt.Sprintf("\n// transposedKernels_%s lists the kernels by rows.\nfunc transposedKernels_%[1]s() (f32, bf16 []func(*tile)) {\n", s.name)
	for _, name := range []string{"f32", "bf16"} {
		text += name + " = []func(*tile){"
		for r := 1; r <= rows; r++ {
			text += formatOfB{bf16: name == "bf16"}.kernel(r, s) + ", "
		}
		text += "}\n"
	}
	return text + "return f32, bf16\n}\n"
}

// transposed writes one kernel, for 32 columns. Its vectors of C are taken one after
// the other if there are many rows.
type transposed struct {
	tile
	format  formatOfB
	as      []reg.GPVirtual // the first rows of A
	aHigh   reg.GPVirtual   // distance to the row of the second half
	bs      []reg.GPVirtual // every eighth row of B
	bOdd    map[int]reg.GPVirtual
	columns [2][8]reg.VecVirtual // of two blocks, transposed: see turning
	upper   reg.OpmaskVirtual    // the second half of a vector
	second  reg.OpmaskVirtual    // every second element, if it blends
}

func (t *transposed) write() {
	t.t = function(t.Context, t.format.kernel(t.rows, t.isa), "tile")
	t.format.prepare(&t.tile)
	t.acc = make([][]reg.VecVirtual, t.rows)
	for r := range t.acc {
		for range t.vecs {
			t.acc[r] = append(t.acc[r], t.vec(t.Context))
		}
	}
	for i := range t.columns {
		for j := range t.columns[i] {
			t.columns[i][j] = t.ZMM()
		}
	}
	t.upper = t.bits(0xf0)
	if t.blends() {
		t.second = t.bits(0xaaaa)
	}
	t.local = t.AllocLocal(8 * 5)
	t.MOVQ(t.load("aheadAddr"), t.local.Offset(32))
	for i, name := range []string{"b", "c"} {
		t.MOVQ(t.load(name), t.local.Offset(8*i))
	}
	t.MOVQ(operand.I32(2/t.vecs), t.local.Offset(16))
	t.Label("columns")
	t.MOVQ(t.load("k"), t.local.Offset(24))
	t.start()
	t.pointAtA()
	t.bs, t.bOdd = []reg.GPVirtual{t.GP64()}, t.oddMultiples(t.load("bRow"), 8)
	t.MOVQ(t.local, t.bs[0])
	for i := 1; i < 2*t.vecs; i++ {
		t.bs = append(t.bs, t.GP64())
		t.LEAQ(operand.Mem{Base: t.bs[i-1], Index: t.bOdd[1], Scale: 8}, t.bs[i])
	}
	t.blocks()
	t.eachC(func(r, v int, at operand.Mem) { t.VMOVUPS(t.acc[r][v], at) })
	if t.vecs == 1 {
		t.nextColumns()
	}
	t.VZEROUPPER()
	t.RET()
}

// bits returns a mask.
func (t *transposed) bits(set uint32) reg.OpmaskVirtual {
	r, k := t.GP32(), t.K()
	t.MOVL(operand.U32(set), r)
	t.KMOVW(r, k)
	return k
}

// pointAtA points at as many rows of A as registers allow: a product whose address is a sum
// of two registers takes two micro-operations.
func (t *transposed) pointAtA() {
	step := t.load("aRow")
	t.as = []reg.GPVirtual{t.load("a")}
	for r := 1; r < min(t.rows, 8-2*t.vecs); r++ {
		t.as = append(t.as, t.GP64())
		t.LEAQ(operand.Mem{Base: t.as[r-1], Index: step, Scale: 1}, t.as[r])
	}
	if n := len(t.as); n < t.rows {
		t.aHigh = step
		t.IMUL3Q(operand.Imm(uint64(n)), step, t.aHigh)
	}
}

// rowOfA returns the current element of row r.
func (t *transposed) rowOfA(r int) operand.Mem {
	n := len(t.as)
	if r < n {
		return operand.Mem{Base: t.as[r]}
	}
	return operand.Mem{Base: t.as[r-n], Index: t.aHigh, Scale: 1}
}

// start sets the sums to +0, or to C.
func (t *transposed) start() {
	t.clear()
	t.CMPQ(t.field("load"), operand.Imm(0))
	t.JEQ(operand.LabelRef("begun"))
	t.eachC(func(r, v int, at operand.Mem) { t.VMOVUPS(at, t.acc[r][v]) })
	t.Label("begun")
}

// nextColumns advances to the second vector of C.
func (t *transposed) nextColumns() {
	step := t.load("bRow")
	t.SHLQ(operand.Imm(4), step)
	t.ADDQ(step, t.local)
	t.ADDQ(operand.Imm(uint64(t.bytes())), t.local.Offset(8))
	t.DECQ(t.local.Offset(16))
	t.JNE(operand.LabelRef("columns"))
}

// eachC calls f for every vector with its place in C.
func (t *transposed) eachC(f func(r, v int, at operand.Mem)) {
	c, step := t.GP64(), t.load("cRow")
	t.MOVQ(t.local.Offset(8), c)
	for r := range t.rows {
		for v := range t.vecs {
			f(r, v, operand.Mem{Base: c, Disp: v * t.bytes()})
		}
		t.ADDQ(step, c)
	}
}

// blocks runs over k, 16 words at a time: both blocks of one vector, then those of the
// next. So each cache line is used up at once; of 32 rows that lie half a page apart, only
// some fit into the first-level cache.
func (t *transposed) blocks() {
	for _, do := range t.turning(0, 0) {
		do()
	}
	last := 2*t.vecs - 1
	t.Label("blocks")
	for i := range last {
		t.block(i, t.turning(i+1, 0))
	}
	t.SUBQ(operand.Imm(uint64(16*t.format.steps())), t.local.Offset(24))
	t.JEQ(operand.LabelRef("last"))
	t.block(last, t.turning(0, 16))
	for _, p := range t.as {
		t.ADDQ(operand.U32(4*16*t.format.steps()), p)
	}
	for _, p := range t.bs {
		t.ADDQ(operand.Imm(4*16), p)
	}
	t.JMP(operand.LabelRef("blocks"))
	t.Label("last")
	t.block(last, nil)
}

// vector returns the vector that a block belongs to, and place its first step of k.
func (t *transposed) vector(block int) int { return block / 2 }
func (t *transposed) place(block int) int  { return block % 2 * 8 }

// block adds the products of transposed columns. Between them it places the instructions
// that transpose the next ones, because the processor looks ahead by less than a block.
func (t *transposed) block(block int, meanwhile []func()) {
	t.prefetchLines(2*block+min(len(meanwhile), 1), t.local.Offset(32), 8, t.bOdd[7]) // no register is free
	t.LEAQ(operand.Mem{Base: t.bOdd[5], Index: t.bOdd[1], Scale: 2}, t.bOdd[7])
	now, done, products, steps := t.columns[block%2], 0, 0, t.format.steps()
	for k := range 8 {
		words, half := t.vec(t.Context), []uint64{0x88, 0xdd}[k/4] // words 0 to 3, 4 to 7
		t.VSHUFF64X2(operand.Imm(half), now[4+k%4], now[k%4], words)
		for step := range steps {
			b := t.format.widen(&t.tile, words, step)
			for r := range t.rows {
				t.VFMADD231PS_BCST(t.rowOfA(r).Offset(4*(steps*(t.place(block)+k)+step)), b, t.acc[r][t.vector(block)])
				products++
				for upTo := len(meanwhile) * products / (8 * steps * t.rows); done < upTo; done++ {
					meanwhile[done]()
				}
			}
		}
	}
}

// turning lists the instructions that transpose the 16 columns by 8 steps of k of a block,
// which begins from steps after the current place in B. Of its eight vectors, i has columns
// 0 to 3 for k = i, then for k = i+4, and the same of columns 4 to 7. Vector 4+i does so
// for columns 8 to 15. Columns i and i+4 meet in one register, so that the remaining
// shuffles stay within 128 bits.
func (t *transposed) turning(block, from int) (list []func()) {
	do := func(f func()) { list = append(list, f) }
	for q := range 2 {
		at := func(r int) operand.Mem {
			return multiple(t.bs[2*t.vector(block)+q], t.bOdd, r).Offset(4 * (t.place(block) + from))
		}
		var z, u [4]reg.VecVirtual
		for i := range z {
			z[i], u[i] = t.ZMM(), t.ZMM()
			do(func() { t.VBROADCASTF64X4(at(i), z[i]) })
			do(func() { t.VBROADCASTF64X4(at(i+4), t.upper, z[i]) }) // one instruction less on its way than VINSERTF64X4
		}
		pair, of, picks := t.unpack, [4]int{0, 0, 1, 1}, [4]uint64{0x44, 0xee, 0x44, 0xee}
		if t.blends() && q == 0 {
			pair, of, picks = t.blend, [4]int{0, 1, 0, 1}, [4]uint64{0x44, 0x11, 0xee, 0xbb}
		}
		for i := range 2 {
			list = append(list, pair(z[2*i], z[2*i+1], u[2*i], u[2*i+1])...)
		}
		// In the order of k: two of these columns, then two of those.
		for k, out := range t.columns[block%2][4*q : 4*q+4] {
			do(func() { t.VSHUFPS(operand.Imm(picks[k]), u[2+of[k]], u[of[k]], out) })
		}
	}
	return list
}

// unpack pairs columns x and y: u gets steps 0 and 1 of both, v steps 2 and 3.
func (t *transposed) unpack(x, y, u, v reg.VecVirtual) []func() {
	return []func(){
		func() { t.VUNPCKLPS(y, x, u) },
		func() { t.VUNPCKHPS(y, x, v) },
	}
}

// blends reports whether half of the pairs are made by blend. Products have two places in
// the processor, and only one of them shuffles, 24 times for a block: it is what a
// single row waits for.
func (t *transposed) blends() bool { return t.rows == 1 }

// blend pairs columns x and y without a shuffle: u gets steps 0 and 2, v steps 1 and 3 with
// y before x. It changes y.
func (t *transposed) blend(x, y, u, v reg.VecVirtual) []func() {
	return []func(){
		func() { t.VPROLQ(operand.Imm(32), y, y) },
		func() { t.VBLENDMPS(y, x, t.second, u) },
		func() { t.VBLENDMPS(x, y, t.second, v) },
	}
}
