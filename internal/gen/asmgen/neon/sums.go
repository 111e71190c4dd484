package neon

import "fmt"

// Sums writes the kernels for float64 sums, column sums and Philox random numbers.
func Sums(f map[string]Layout) *Asm {
	a := New("sums")
	a.sums64("sum64_neon", false, f["vector"])
	a.sums64("squares64_neon", true, f["vector"])
	a.columns("columns_neon", false, f["vector"])
	a.columns("columnProducts_neon", true, f["vector"])
	a.philox(f["vector"])
	return a
}

// sums64 writes a kernel that adds 16*n float32 values, or their squares, to the 16 strided float64 partial sums in the
// output p.
func (a *Asm) sums64(name string, square bool, f Layout) {
	a.Func(name, "vector", f, 0)
	n, x, p, acc, v := a.Load("n"), a.Load("x"), a.Load("p"), a.Vs(8), a.Vs(3)
	for i := 0; i < 8; i += 2 {
		a.LoadPair(p, 16*i, acc[i], acc[i+1])
	}
	a.Label("run")
	for i := 0; i < 8; i += 2 {
		a.I("FMOVQ %d(%v), %s", 8*i, x, v[0].F())
		for half, op := range []string{"fcvtl", "fcvtl2"} {
			a.Two(op, v[1+half], v[0])
			if square {
				a.Three("fmul.2d", v[1+half], v[1+half], v[1+half])
			}
			a.Three("fadd.2d", acc[i+half], acc[i+half], v[1+half])
		}
	}
	a.I("ADD $64, %v", x)
	a.I("SUBS $1, %v", n)
	a.I("BNE run")
	for i := 0; i < 8; i += 2 {
		a.StorePair(acc[i], acc[i+1], p, 16*i)
	}
	a.I("RET")
}

// columns writes a kernel that sums the columns of a matrix. It adds each row of the input x to the n sums in the
// output p. If product is set, it adds the rounded elementwise products of x and y instead. The argument s1 is the
// number of rows, and s0 is the row stride in bytes.
func (a *Asm) columns(name string, product bool, f Layout) {
	a.Func(name, "vector", f, 0)
	n, x, p, y := a.Load("n"), a.Load("x"), a.Load("p"), a.Load("y")
	step, rows, rowX, rowY := a.Load("s0"), a.R(), a.R(), a.R()
	// block emits a loop that sums cols columns at a time in vecs registers, as long as enough columns remain.
	block := func(vecs, cols int) {
		move := map[bool]string{true: "FMOVS", false: "FMOVQ"}[cols == 1]
		label := fmt.Sprintf("block%d", cols)
		a.I("CMP $%d, %v", cols, n)
		a.I("BLT %sEnd", label)
		a.Label(label)
		acc, v := a.Vs(vecs), a.Vs(2)
		for i, s := range acc {
			a.I("%s %d(%v), %s", move, 16*i, p, s.F())
		}
		a.I("MOVD %s, %v", a.Field("s1"), rows)
		a.I("MOVD %v, %v", x, rowX)
		a.I("MOVD %v, %v", y, rowY)
		a.Label(label + "Row")
		for i, s := range acc {
			a.I("%s %d(%v), %s", move, 16*i, rowX, v[0].F())
			if product {
				a.I("%s %d(%v), %s", move, 16*i, rowY, v[1].F())
				a.Three("fmul", v[0], v[0], v[1])
			}
			a.Three("fadd", s, s, v[0])
		}
		a.I("ADD %v, %v", step, rowX)
		a.I("ADD %v, %v", step, rowY)
		a.I("SUBS $1, %v", rows)
		a.I("BNE %sRow", label)
		for i, s := range acc {
			a.I("%s %s, %d(%v)", move, s.F(), 16*i, p)
		}
		for _, r := range []Reg{x, y, p} {
			a.I("ADD $%d, %v", 4*cols, r)
		}
		a.I("SUB $%d, %v", cols, n)
		a.I("CMP $%d, %v", cols, n)
		a.I("BGE %s", label)
		a.Label(label + "End")
		a.Free(append(acc, v...)...)
	}
	block(8, 32)
	block(1, 4)
	block(1, 1)
	a.I("RET")
}
