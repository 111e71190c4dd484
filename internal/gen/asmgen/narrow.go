package main

import (
	"fmt"
	"strconv"

	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// narrows writes the kernels for products A·B with few columns, where B is stored transposed. They compute each output
// as a dot product of two stored rows, so nothing needs to be transposed. Each output has 16 strided partial sums,
// which are added together at the end.
func narrows(c *build.Context, s isa, f layout) {
	for r, most := range s.narrowCols() {
		for cols := range most {
			n := &narrow{tile: tile{Context: c, isa: s, f: f, rows: r + 1}, cols: cols + 1}
			n.write()
		}
	}
}

// narrowCols returns the maximum number of columns in the kernels for products with few columns. The first entry is for
// kernels with one row, the second for two rows, and so on. The limit is the number of registers. With AVX2, each
// output needs two registers for its 16 partial sums.
func (s isa) narrowCols() []int {
	if s.wide() {
		return []int{6, 6, 6, 6}
	}
	return []int{6, 3}
}

// narrowTable returns the Go source of the table of kernels that narrows writes.
func narrowTable(s isa) string {
	text := fmt.Sprintf("\n// narrows_%s lists the kernels by rows and columns.\nfunc narrows_%[1]s() [][]func(*narrow) {\n\treturn [][]func(*narrow){\n", s.name)
	for r, most := range s.narrowCols() {
		text += "\t\t{"
		for cols := range most {
			if cols > 0 {
				text += ", "
			}
			text += fmt.Sprintf("narrow%dx%d_%s", r+1, cols+1, s.name)
		}
		text += "},\n"
	}
	return text + "\t}\n}\n"
}

// narrow writes one kernel for matrix products with few columns and a transposed B.
type narrow struct {
	tile
	cols     int
	as       []reg.GPVirtual // The registers in this slice point to the rows of the left matrix A.
	bs       []reg.GPVirtual // bs points to each stored row of B.
	at       reg.GPVirtual   // at is the current byte offset within the rows.
	prefetch reg.GPVirtual   // prefetch is the byte offset from the rows of A at which to prefetch.
	sums     [][][]reg.VecVirtual
	panel    operand.Mem // panel is the stack slot that counts the remaining groups of rows.
	c        operand.Mem // c is the stack slot that holds the output address.
}

func (n *narrow) write() {
	n.t = function(n.Context, fmt.Sprintf("narrow%dx%d_%s", n.rows, n.cols, n.name), "narrow")
	n.panel = n.AllocLocal(8 * 2)
	n.c = n.panel.Offset(8)
	n.MOVQ(n.load("panels"), n.panel)
	n.MOVQ(n.load("c"), n.c)
	n.begin()
	n.at, n.prefetch = n.GP64(), n.GP64()
	n.Label("panel")
	n.clear()
	n.XORQ(n.at, n.at)
	n.CMPQ(n.at, n.field("whole"))
	n.JEQ(operand.LabelRef("tail"))
	n.MOVQ(n.field("prefetch"), n.prefetch)
	n.Label("run")
	n.step(func(int) func(operand.Mem, reg.VecVirtual) {
		return func(m operand.Mem, v reg.VecVirtual) { n.VMOVUPS(m, v) }
	})
	// Prefetch later rows of A. The hardware prefetcher does not predict them, because the rows are short and are read
	// two or four at a time.
	for _, p := range n.as[:(n.rows+1)/2] {
		n.PREFETCHT0(operand.Mem{Base: p, Index: n.prefetch, Scale: 1})
	}
	n.ADDQ(operand.Imm(64), n.at)
	n.ADDQ(operand.Imm(64), n.prefetch)
	n.CMPQ(n.at, n.field("whole"))
	n.JNE(operand.LabelRef("run"))
	n.Label("tail")
	n.tail()
	for i, blocks := range n.vectors() {
		n.finish(strconv.Itoa(i), blocks, n.join(blocks))
	}
	n.next()
	n.VZEROUPPER()
	n.RET()
}

// clear sets the sums to +0.
func (n *narrow) clear() {
	n.sums = make([][][]reg.VecVirtual, n.rows)
	for r := range n.sums {
		n.sums[r] = make([][]reg.VecVirtual, n.cols)
		for c := range n.cols {
			for range 16 / n.isa.lanes {
				v := n.vec(n.Context)
				n.zero(n.Context, v)
				n.sums[r][c] = append(n.sums[r][c], v)
			}
		}
	}
}

// begin loads the addresses of the rows of A and B.
func (n *narrow) begin() {
	n.as = []reg.GPVirtual{n.load("a")}
	step := n.load("aRow")
	for r := 1; r < n.rows; r++ {
		p := n.GP64()
		n.LEAQ(operand.Mem{Base: n.as[r-1], Index: step, Scale: 1}, p)
		n.as = append(n.as, p)
	}
	first, rows := n.load("b"), n.load("bRows")
	for c := range n.cols {
		p := n.GP64()
		n.MOVQ(operand.Mem{Base: rows, Disp: 8 * c}, p)
		n.ADDQ(first, p)
		n.bs = append(n.bs, p)
	}
}

// step accumulates the next 16 elements of each dot product. With AVX2, that takes two halves of 8 elements. The
// callback returns the function that loads a vector for a given half.
func (n *narrow) step(get func(half int) func(m operand.Mem, v reg.VecVirtual)) {
	for half := range 16 / n.isa.lanes {
		load := get(half)
		place := func(p reg.GPVirtual) operand.Mem {
			return operand.Mem{Base: p, Index: n.at, Scale: 1, Disp: half * n.bytes()}
		}
		a := make([]reg.VecVirtual, n.rows)
		for r := range a {
			a[r] = n.vec(n.Context)
			load(place(n.as[r]), a[r])
		}
		b := n.vec(n.Context)
		for c := range n.cols {
			load(place(n.bs[c]), b)
			for r := range a {
				n.VFMADD231PS(a[r], b, n.sums[r][c][half])
			}
		}
	}
}

// tail accumulates the final elements of each dot product, if the length is not a multiple of 16. The missing elements
// are treated as zeros.
func (n *narrow) tail() {
	p := n.load("mask")
	n.TESTQ(p, p)
	n.JEQ(operand.LabelRef("summed"))
	n.step(func(half int) func(operand.Mem, reg.VecVirtual) {
		if half > 0 {
			p = n.load("mask2")
		}
		m := n.loadMask(n.Context, operand.Mem{Base: p})
		return func(from operand.Mem, v reg.VecVirtual) { n.loadPart(n.Context, m, from, v) }
	})
	n.Label("summed")
}

// next advances to the next group of rows, and repeats the outer loop if any remain.
func (n *narrow) next() {
	rows := func(name string) reg.GPVirtual {
		step := n.load(name)
		if n.rows == 3 { // Multiply by 3 with LEA, because IMUL is measurably slower here.
			n.LEAQ(operand.Mem{Base: step, Index: step, Scale: 2}, step)
		} else {
			n.SHLQ(operand.Imm(uint64(n.rows/2)), step)
		}
		return step
	}
	n.ADDQ(rows("cRow"), n.c)
	step := rows("aRow")
	for _, p := range n.as {
		n.ADDQ(step, p)
	}
	n.DECQ(n.panel)
	n.JNE(operand.LabelRef("panel"))
}
