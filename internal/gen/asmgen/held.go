package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// heldRows is the number of rows that are computed at once by the kernels that hold a strip of the right matrix in
// registers. Several rows hide the latency of a multiply-add.
const heldRows = 4

// helds writes the "held" kernels, for matrix products A·B with a very small inner dimension. Such a kernel holds a
// strip of B, one vector wide, in registers while it loops over the rows of A. It reads B once and in place, and
// transposes it in registers if B is stored transposed.
func helds(c *build.Context, s isa, f layout) {
	for _, transposed := range []bool{false, true} {
		for depth := 1; depth <= s.heldK(); depth++ {
			h := &held{tile: tile{Context: c, isa: s, f: f, rows: heldRows, vecs: 1}, transposed: transposed, depth: depth}
			h.write()
		}
	}
}

// heldK returns the largest inner dimension for which a kernel can hold a strip of B in registers.
func (s isa) heldK() int { return s.lanes }

// heldTable returns the Go source of the table of kernels that helds writes.
func heldTable(s isa) string {
	text := fmt.Sprintf("\n// helds_%s lists the kernels by depth, for a B as it is and for one that is stored transposed.\nfunc helds_%[1]s() [2][]func(*tile) {\n\treturn [2][]func(*tile){\n", s.name)
	for _, kind := range []string{"held", "heldTransposed"} {
		text += "\t\t{"
		for depth := 1; depth <= s.heldK(); depth++ {
			text += fmt.Sprintf("%s%d_%s, ", kind, depth, s.name)
		}
		text += "},\n"
	}
	return text + "\t}\n}\n"
}

// held writes one matrix product kernel that holds a strip of the right matrix B in registers.
type held struct {
	tile
	transposed bool
	depth      int
	columns    []reg.VecVirtual  // columns holds the strip of B, with one register for each index k.
	spare      [4]reg.VecVirtual // spare holds scratch registers. The accumulators also serve as scratch while B is transposed.
	bias       reg.VecVirtual
	more       reg.GPVirtual // more is a register that is nonzero if a bias or a ReLU must be applied to the sums.
	// parts holds one mask for each 128-bit quarter of a vector. [held.gather] uses them for its masked loads.
	parts []reg.OpmaskVirtual
}

func (h *held) write() {
	kind := "held"
	if h.transposed {
		kind = "heldTransposed"
	}
	h.t = function(h.Context, fmt.Sprintf("%s%d_%s", kind, h.depth, h.isa.name), "tile")
	for range h.depth {
		h.columns = append(h.columns, h.vec(h.Context))
	}
	for i := range h.spare {
		h.acc = append(h.acc, []reg.VecVirtual{h.vec(h.Context)})
		h.spare[i] = h.vec(h.Context)
	}
	h.av, h.bias = h.spare[:2], h.spare[2]
	h.local = h.AllocLocal(8 * len(frameArgs))
	for _, name := range []string{"b", "c", "colBias", "panels"} {
		h.MOVQ(h.load(name), h.frameSlot(name))
	}
	if h.transposed && h.wide() {
		h.masks()
	}
	h.Label("panel")
	h.b, h.bRow = h.GP64(), h.load("bRow")
	h.MOVQ(h.frameSlot("b"), h.b)
	if h.transposed {
		h.turnB()
	} else {
		h.readB()
	}
	h.loadBias()
	h.pass()
	h.advance("b", "c")
	h.DECQ(h.frameSlot("panels"))
	h.JNE(operand.LabelRef("panel"))
	h.VZEROUPPER()
	h.RET()
}

// loadBias loads the column bias, if there is one, and records in h.more whether the sums need a bias or a ReLU.
func (h *held) loadBias() {
	p := h.GP64()
	h.more = h.load("relu")
	h.MOVQ(h.frameSlot("colBias"), p)
	h.TESTQ(p, p)
	h.JEQ(operand.LabelRef("noBias"))
	h.VMOVUPS(operand.Mem{Base: p}, h.bias)
	h.advance("colBias")
	h.ORQ(p, h.more)
	h.Label("noBias")
}

func (h *held) readB() {
	for k, v := range h.columns {
		if k > 0 {
			h.ADDQ(h.bRow, h.b)
		}
		h.VMOVUPS(operand.Mem{Base: h.b}, v)
	}
}

// turnB loads a strip of a transposed B and transposes it in registers, four indexes of k at a time. Each register gets
// stored row i in its first 128 bits, and rows i+4, i+8 and i+12 in the other parts. The remaining shuffles then stay
// within 128 bits. If the depth is not a multiple of 4, the last load overlaps the previous one.
func (h *held) turnB() {
	rows, odd := []reg.GPVirtual{h.b}, h.oddMultiples(h.bRow, 4)
	for i := 1; i < h.isa.lanes/4; i++ {
		p := h.GP64()
		h.LEAQ(operand.Mem{Base: rows[i-1], Index: h.bRow, Scale: 4}, p)
		rows = append(rows, p)
	}
	for k := 0; k < h.depth; k += 4 {
		from := max(min(k, h.depth-4), 0)
		for i, acc := range h.acc {
			h.gather(acc[0], func(q int) operand.Mem { return multiple(rows[q], odd, i).Offset(4 * from) })
		}
		pairs := h.spare
		for i := range 2 {
			x, y := h.acc[2*i][0], h.acc[2*i+1][0]
			if k-from < 2 {
				h.VUNPCKLPS(y, x, pairs[2*i])
			}
			if h.depth-from > 2 {
				h.VUNPCKHPS(y, x, pairs[2*i+1])
			}
		}
		for to := k; to < min(k+4, h.depth); to++ {
			x, y := pairs[(to-from)/2], pairs[2+(to-from)/2]
			if (to-from)%2 == 0 {
				h.VUNPCKLPD(y, x, h.columns[to])
			} else {
				h.VUNPCKHPD(y, x, h.columns[to])
			}
		}
	}
}

// gather loads four floats from row(q) into each 128-bit part q of a register. If the rows are shorter than four
// floats, it uses masked loads.
func (h *held) gather(to reg.VecVirtual, row func(q int) operand.Mem) {
	few := h.depth < 4
	if few && !h.wide() {
		second, part, words := h.spare[0].AsX(), h.spare[1].AsX(), h.load("mask")
		h.VMOVUPS(operand.Mem{Base: words}, part)
		h.VMASKMOVPS(row(0), part, to.AsX())
		h.VMASKMOVPS(row(1), part, second)
		h.VINSERTF128(operand.Imm(1), second, to, to)
		return
	}
	if few {
		h.VMOVUPS_Z(row(0), h.parts[0], to.AsX())
	} else {
		h.VMOVUPS(row(0), to.AsX())
	}
	if !h.wide() {
		h.VINSERTF128(operand.Imm(1), row(1), to, to)
		return
	}
	for q, part := range h.parts[1:] {
		h.VBROADCASTF32X4(row(q+1), part, to) // A masked broadcast needs one micro-operation less than VINSERTF32X4.
	}
}

// masks creates one mask for each 128-bit quarter of a vector. Each mask selects as many elements as the product's
// inner dimension has, up to four.
func (h *held) masks() {
	for q := range h.isa.lanes / 4 {
		r, k := h.GP32(), h.K()
		h.MOVL(operand.U32((1<<min(h.depth, 4)-1)<<(4*q)), r)
		h.KMOVW(r, k)
		h.parts = append(h.parts, k)
	}
}

// pass loops over all rows of A, and multiplies them by the strip of B that is held in registers.
func (h *held) pass() {
	h.k = h.load("k")
	a, c, step := h.load("a"), h.GP64(), h.load("cRow")
	h.MOVQ(h.frameSlot("c"), c)
	aOdd, cOdd := h.oddMultiples(h.load("aRow"), heldRows), h.oddMultiples(step, heldRows)
	some := func(label string, n int) {
		h.Label(label)
		h.sum(label, n, func(r, k int) operand.Mem { return multiple(a, aOdd, r).Offset(4 * k) },
			func(r int) operand.Mem { return multiple(c, cOdd, r) })
		h.LEAQ(operand.Mem{Base: a, Index: aOdd[1], Scale: uint8(n)}, a)
		h.LEAQ(operand.Mem{Base: c, Index: step, Scale: uint8(n)}, c)
		h.SUBQ(operand.Imm(uint64(n)), h.k)
		h.JGE(operand.LabelRef(label))
	}
	h.SUBQ(operand.Imm(heldRows), h.k)
	h.JLT(operand.LabelRef("rest"))
	some("rows", heldRows)
	h.Label("rest")
	h.ADDQ(operand.Imm(heldRows-1), h.k)
	h.JLT(operand.LabelRef("passed"))
	some("row", 1)
	h.Label("passed")
}

// sum computes and stores n rows of the product, including the optional bias and ReLU.
func (h *held) sum(label string, n int, a func(r, k int) operand.Mem, c func(r int) operand.Mem) {
	acc := h.acc[:n]
	for _, s := range acc {
		h.zero(h.Context, s[0])
	}
	h.CMPQ(h.field("load"), operand.Imm(0))
	h.JEQ(operand.LabelRef(label + "Begun"))
	for r, s := range acc {
		h.VMOVUPS(c(r), s[0])
	}
	h.Label(label + "Begun")
	for k, b := range h.columns {
		for r, s := range acc {
			if h.wide() {
				h.VFMADD231PS_BCST(a(r, k), b, s[0])
			} else {
				h.VBROADCASTSS(a(r, k), h.av[r%2])
				h.VFMADD231PS(h.av[r%2], b, s[0])
			}
		}
	}
	h.TESTQ(h.more, h.more)
	h.JEQ(operand.LabelRef(label + "Ended"))
	h.CMPQ(h.frameSlot("colBias"), operand.Imm(0))
	h.JEQ(operand.LabelRef(label + "Added"))
	for _, s := range acc {
		h.VADDPS(h.bias, s[0], s[0])
	}
	h.Label(label + "Added")
	h.CMPQ(h.field("relu"), operand.Imm(0))
	h.JEQ(operand.LabelRef(label + "Ended"))
	h.zero(h.Context, h.av[0])
	for _, s := range acc {
		h.VMAXPS(s[0], h.av[0], s[0])
	}
	h.Label(label + "Ended")
	for r, s := range acc {
		h.VMOVUPS(s[0], c(r))
	}
}
