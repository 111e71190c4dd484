package neon

import (
	"fmt"
	"strings"
)

// BlockBytes is the size of one pixel in an image that is stored in blocks of 16 interleaved float32 channels.
const BlockBytes = 64

// StencilGroup is the number of output pixels that the depthwise convolution kernel accumulates in registers at once.
const StencilGroup = 10

// Transform is the sparsity pattern of a Winograd transform matrix from winogradMatrices in package tensor. In each
// row, '.' stands for 0, '1' for 1, and 'x' for any other coefficient.
type Transform struct {
	Name string
	Rows []string
}

// Transforms lists the Winograd transforms, in the order of the table kernels.winograd in package tensor.
func Transforms() []Transform {
	return []Transform{
		{"Input", []string{"x.x.1.", ".xxx1.", ".xxx1.", ".xxx1.", ".xxx1.", ".x.x.1"}},
		{"Filter", []string{"x..", "xxx", "xxx", "xxx", "xxx", "..1"}},
		{"Output", []string{"11111.", ".xxxx.", ".xxxx.", ".xxxx1"}},
		{"OutputBack", []string{"1...", "1xxx", "1xxx", "1xxx", "1xxx", "...1"}},
		{"FilterBack", []string{"xxxxx.", ".xxxx.", ".xxxx1"}},
	}
}

// Term is one nonzero coefficient in a row of a Winograd transform matrix. Column is the index of the input element
// that it multiplies, and Offset is its byte offset in the matrix. The flag First is true for the first term of the
// sum. The flag One is true for a coefficient of 1, which need not be loaded.
type Term struct {
	Column, Offset int
	First, One     bool
}

// Terms returns the nonzero coefficients of a matrix row in the order of summation, which is from right to left.
func (t Transform) Terms(row int) []Term {
	var all []Term
	for j := len(t.Rows[row]) - 1; j >= 0; j-- {
		if c := t.Rows[row][j]; c != '.' {
			all = append(all, Term{Column: j, Offset: 4 * (6*row + j), First: all == nil, One: c == '1'})
		}
	}
	return all
}

// TransformTable returns the Go source of the table of Winograd kernels for an instruction set.
func TransformTable(isa string) string {
	var names []string
	for _, t := range Transforms() {
		names = append(names, "winograd"+t.Name+"_"+isa)
	}
	const list = "[winogradTransforms]func(*transform)"
	return fmt.Sprintf("\n// winograds_%s lists the transforms.\nfunc winograds_%[1]s() %s {\n\treturn %[2]s{%s}\n}\n", isa, list, strings.Join(names, ", "))
}

// Blocks writes the Winograd and depthwise convolution kernels, for images stored in blocks of 16 interleaved channels.
func Blocks(f map[string]Layout) *Asm {
	a := New("block")
	for _, t := range Transforms() {
		a.transform(t, f["transform"])
	}
	a.Go(TransformTable("neon"))
	a.depthwise(f["stencil"])
	return a
}

// transform writes the kernel for one Winograd transform, which processes four channels at a time.
func (a *Asm) transform(t Transform, f Layout) {
	a.Func("winograd"+t.Name+"_neon", "transform", f, 0)
	src, dst, from, to := a.Load("src"), a.Load("dst"), a.Load("from"), a.Load("to")
	matrix, temp, n, at, quarters := a.Load("matrix"), a.Load("temp"), a.Load("n"), a.R(), a.R()
	outs, ins := len(t.Rows), len(t.Rows[0])
	x := a.Vs(ins)
	a.Label("tile")
	a.I("MOVD $4, %v", quarters)
	a.Label("quarter")
	for col := range ins {
		for i, v := range x {
			a.I("MOVW %d(%v), %v", 4*(i*ins+col), from, at)
			a.I("ADD %v, %v", src, at)
			a.I("FMOVQ (%v), %s", at, v.F())
		}
		a.chains(t, matrix, x, func(i int, v Vec) { a.I("FMOVQ %s, %d(%v)", v.F(), 16*(i*ins+col), temp) })
	}
	for row := range outs {
		for i, v := range x {
			a.I("FMOVQ %d(%v), %s", 16*(row*ins+i), temp, v.F())
		}
		a.chains(t, matrix, x, func(i int, v Vec) {
			a.I("MOVW %d(%v), %v", 4*(row*outs+i), to, at)
			a.I("ADD %v, %v", dst, at)
			a.I("FMOVQ %s, (%v)", v.F(), at)
		})
	}
	a.I("ADD $16, %v", src)
	a.I("ADD $16, %v", dst)
	a.I("SUBS $1, %v", quarters)
	a.I("BNE quarter")
	a.I("SUB $%d, %v", BlockBytes, src)
	a.I("SUB $%d, %v", BlockBytes, dst)
	a.AddField("srcNext", src)
	a.AddField("dstNext", dst)
	a.I("SUBS $1, %v", n)
	a.I("BNE tile")
	a.I("RET")
}

// chains multiplies the Winograd transform matrix by the column of vectors x, and calls store for each element of the
// result.
func (a *Asm) chains(t Transform, matrix Reg, x []Vec, store func(i int, v Vec)) {
	sum, c := a.V(), a.V()
	for i := range t.Rows {
		for _, term := range t.Terms(i) {
			v, at := x[term.Column], fmt.Sprintf("%d(%v)", term.Offset, matrix)
			switch {
			case term.First && term.One:
				a.Move(sum, v)
			case term.First:
				a.Spread(at, c)
				a.Three("fmul", sum, v, c)
			case term.One:
				a.Three("fadd", sum, sum, v)
			default:
				a.I("FMOVS %s, %s", at, c.F())
				a.MulAdd(sum, v, c, 0)
			}
		}
		store(i, sum)
	}
	a.Free(c, sum)
}

// depthwise writes the kernel for depthwise convolutions, which processes eight channels at a time.
func (a *Asm) depthwise(f Layout) {
	a.Func("depthwise_neon", "stencil", f, 0)
	ins, outs, groups := a.Load("ins"), a.Load("outs"), a.Load("groups")
	a.Label("group")
	for half := range 2 {
		a.stencilHalf(ins, outs, 32*half)
	}
	a.I("ADD $%d, %v", 4*StencilGroup, ins)
	a.I("ADD $%d, %v", 4*StencilGroup, outs)
	a.I("SUBS $1, %v", groups)
	a.I("BNE group")
	a.I("RET")
}

// stencilHalf computes a group of output pixels for 8 of a block's 16 channels. disp is the byte offset of the first of
// these channels.
func (a *Asm) stencilHalf(ins, outs Reg, disp int) {
	acc, v, rows := a.Vs(2*StencilGroup), a.Vs(4), a.Rs(StencilGroup)
	x, y, w, taps, k := a.Load("x"), a.Load("y"), a.Load("w"), a.Load("taps"), a.Load("k")
	at, tap := a.Load("load"), a.R()
	begun, step, done := a.NewLabel("begun"), a.NewLabel("step"), a.NewLabel("done")
	eachY := func(f func(i int)) {
		for i := range rows {
			a.I("MOVW %d(%v), %v", 4*i, outs, at)
			a.I("ADD %v, %v", y, at)
			f(2 * i)
		}
	}
	a.Zero(acc...)
	a.I("CBZ %v, %s", at, begun)
	eachY(func(i int) { a.LoadPair(at, disp, acc[i], acc[i+1]) })
	a.Label(begun)
	for i, r := range rows {
		a.I("MOVW %d(%v), %v", 4*i, ins, r)
		a.I("ADD %v, %v", x, r)
	}
	a.I("CBZ %v, %s", k, done)
	a.Label(step)
	a.I("MOVW.P 4(%v), %v", taps, tap)
	a.LoadPair(w, disp, v[0], v[1])
	for i, r := range rows {
		a.I("ADD %v, %v, %v", tap, r, at)
		a.LoadPair(at, disp, v[2], v[3])
		a.Three("fmla", acc[2*i], v[2], v[0])
		a.Three("fmla", acc[2*i+1], v[3], v[1])
	}
	a.I("ADD $%d, %v", BlockBytes, w)
	a.I("SUBS $1, %v", k)
	a.I("BNE %s", step)
	a.Label(done)
	eachY(func(i int) { a.StorePair(acc[i], acc[i+1], at, disp) })
	a.Free(append(acc, v...)...)
	a.FreeR(append(rows, x, y, w, taps, k, at, tap)...)
}
