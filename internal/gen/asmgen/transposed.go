package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// transposedKernels writes the AVX-512 kernels that multiply a few rows of A by a B that is stored transposed. They
// transpose blocks of B, of 16 columns by 8 steps along k, in registers and use them right away.
//
// While B is in L1 or L2, the bottleneck is the CPU's two vector execution ports. Transposing a block takes 32
// instructions on those ports, or 34 in the single-row kernel, and each row of A adds 8 multiply-adds. Every transposed
// vector is merged pairwise from 16 rows, which takes four instructions. Copying pieces of the rows next to each other
// would save one or two of them. But the copies would cost more than that, because loads are not free either while both
// ports are busy.
func transposedKernels(c *build.Context, s isa, f layout) {
	for rows := 1; rows <= s.rows; rows++ {
		for _, bf16 := range []bool{false, true} {
			t := &transposed{tile: tile{Context: c, isa: s, f: f, rows: rows, vecs: 2}, format: formatOfB{bf16: bf16}}
			// With this many rows, one vector per row is enough to hide the multiply-add latency.
			if rows > 7 || bf16 && rows > 4 {
				t.vecs = 1
			}
			t.write()
		}
	}
}

// transposedTable returns the Go source of the table of kernels for a transposed B.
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

// transposed writes one kernel that computes 32 output columns from a transposed B. Kernels with many rows compute
// these columns in two passes of 16.
type transposed struct {
	tile
	format  formatOfB
	as      []reg.GPVirtual // The registers in this slice point to the first few rows of the left matrix A.
	aHigh   reg.GPVirtual   // aHigh is the offset from the rows of A that have their own pointer to the remaining rows.
	bs      []reg.GPVirtual // bs points to every eighth stored row of B.
	bOdd    map[int]reg.GPVirtual
	columns [2][8]reg.VecVirtual // columns holds two partly transposed blocks of B: the current one and the next.
	upper   reg.OpmaskVirtual    // upper is the mask for the upper half of a vector.
	second  reg.OpmaskVirtual    // This mask selects every second element. Only the single-row kernel uses it.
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

// bits returns a new mask register with the given bits set.
func (t *transposed) bits(set uint32) reg.OpmaskVirtual {
	r, k := t.GP32(), t.K()
	t.MOVL(operand.U32(set), r)
	t.KMOVW(r, k)
	return k
}

// pointAtA gives as many rows of A their own pointer register as possible. A multiply-add with an indexed address takes
// two micro-operations instead of one.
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

// rowOfA returns the address of the current element in row r of A.
func (t *transposed) rowOfA(r int) operand.Mem {
	n := len(t.as)
	if r < n {
		return operand.Mem{Base: t.as[r]}
	}
	return operand.Mem{Base: t.as[r-n], Index: t.aHigh, Scale: 1}
}

// start initializes the accumulators to +0, or loads them from C if the kernel's load argument is set.
func (t *transposed) start() {
	t.clear()
	t.CMPQ(t.field("load"), operand.Imm(0))
	t.JEQ(operand.LabelRef("begun"))
	t.eachC(func(r, v int, at operand.Mem) { t.VMOVUPS(at, t.acc[r][v]) })
	t.Label("begun")
}

// nextColumns advances to the second group of 16 output columns, and repeats the outer loop once.
func (t *transposed) nextColumns() {
	step := t.load("bRow")
	t.SHLQ(operand.Imm(4), step)
	t.ADDQ(step, t.local)
	t.ADDQ(operand.Imm(uint64(t.bytes())), t.local.Offset(8))
	t.DECQ(t.local.Offset(16))
	t.JNE(operand.LabelRef("columns"))
}

// eachC calls f for each vector of the tile, together with its address in the output C.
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

// blocks writes the loop over k, which handles 16 words of each stored row of B per iteration. It processes both 8-word
// blocks of one output vector before those of the next, so that each cache line is consumed at once. This matters
// because 32 rows that lie half a page apart do not all fit in L1.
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

// vector returns the index of the output vector to which a block of B contributes.
func (t *transposed) vector(block int) int { return block / 2 }

// place returns the offset of a block along k, in 32-bit words.
func (t *transposed) place(block int) int { return block % 2 * 8 }

// block emits the multiply-adds for one block of B. It interleaves them with the given instructions, which transpose
// the next block, because the CPU's out-of-order window is shorter than a block.
func (t *transposed) block(block int, meanwhile []func()) {
	// No register is free, so borrow bOdd[7] as scratch and restore it afterwards.
	t.prefetchLines(2*block+min(len(meanwhile), 1), t.local.Offset(32), 8, t.bOdd[7])
	t.LEAQ(operand.Mem{Base: t.bOdd[5], Index: t.bOdd[1], Scale: 2}, t.bOdd[7])
	now, done, products, steps := t.columns[block%2], 0, 0, t.format.steps()
	for k := range 8 {
		// The shuffle pattern differs for words 0 to 3 and words 4 to 7.
		words, half := t.vec(t.Context), []uint64{0x88, 0xdd}[k/4]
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

// turning returns the instructions that partly transpose one block of B, of 16 columns by 8 steps along k. The second
// argument is an extra offset along k, in 32-bit words.
//
// The result is eight vectors. For i below 4, vector i holds columns 0 to 3 for k = i and for k = i+4, followed by the
// same for columns 4 to 7. Vector 4+i holds columns 8 to 15 in the same way. Columns i and i+4 are loaded into one
// register, so that the remaining shuffles stay within 128 bits.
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
			// A masked broadcast needs one micro-operation less than VINSERTF64X4.
			do(func() { t.VBROADCASTF64X4(at(i+4), t.upper, z[i]) })
		}
		pair, of, picks := t.unpack, [4]int{0, 0, 1, 1}, [4]uint64{0x44, 0xee, 0x44, 0xee}
		if t.blends() && q == 0 {
			pair, of, picks = t.blend, [4]int{0, 1, 0, 1}, [4]uint64{0x44, 0x11, 0xee, 0xbb}
		}
		for i := range 2 {
			list = append(list, pair(z[2*i], z[2*i+1], u[2*i], u[2*i+1])...)
		}
		// For each k, combine two columns from the first pair with two columns from the second pair.
		for k, out := range t.columns[block%2][4*q : 4*q+4] {
			do(func() { t.VSHUFPS(operand.Imm(picks[k]), u[2+of[k]], u[of[k]], out) })
		}
	}
	return list
}

// unpack returns instructions that interleave the columns x and y. Within each 128 bits, u gets elements 0 and 1 of
// both columns, and v gets elements 2 and 3.
func (t *transposed) unpack(x, y, u, v reg.VecVirtual) []func() {
	return []func(){
		func() { t.VUNPCKLPS(y, x, u) },
		func() { t.VUNPCKHPS(y, x, v) },
	}
}

// blends reports whether the kernel interleaves half of the columns with blends instead of shuffles. Only one of the
// CPU's two vector ports can shuffle, and a block needs 24 shuffles. For a single row, that port would be the
// bottleneck.
func (t *transposed) blends() bool { return t.rows == 1 }

// blend returns instructions that interleave the columns x and y without using the shuffle port. Within each 128 bits,
// u gets elements 0 and 2 of both columns. v gets elements 1 and 3, with y before x. The instructions overwrite y.
func (t *transposed) blend(x, y, u, v reg.VecVirtual) []func() {
	return []func(){
		func() { t.VPROLQ(operand.Imm(32), y, y) },
		func() { t.VBLENDMPS(y, x, t.second, u) },
		func() { t.VBLENDMPS(x, y, t.second, v) },
	}
}
