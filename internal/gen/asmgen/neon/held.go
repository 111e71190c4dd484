package neon

import "fmt"

const (
	// heldRows is the number of rows that are computed at once by the kernels that hold a strip of the right matrix in
	// registers. Several rows hide the latency of a multiply-add.
	heldRows = 4
	// heldDepth is the largest inner dimension for which a kernel can hold a strip of B in registers.
	heldDepth = 8
	// transposedRows is the maximum number of rows for the kernels that transpose B in registers.
	transposedRows = 2
)

// Helds writes two families of matrix product kernels. The held kernels are for a very small inner dimension. The
// transposed kernels are for a few rows and a right matrix B that is stored transposed.
func Helds(f map[string]Layout) *Asm {
	a := New("held")
	names := []string{"held", "heldTransposed"}
	for i, kind := range names {
		for depth := 1; depth <= heldDepth; depth++ {
			a.held(fmt.Sprintf("%s%d_neon", kind, depth), depth, i == 1, f["tile"])
		}
	}
	a.Go("\n// helds_neon lists the kernels by depth, for a B as it is and for one that is stored transposed.\nfunc helds_neon() [2][]func(*tile) {\n\treturn [2][]func(*tile){\n")
	for _, kind := range names {
		a.list(heldDepth, func(depth int) string { return fmt.Sprintf("%s%d_neon", kind, depth) })
	}
	a.Go("\t}\n}\n")
	for r := 1; r <= transposedRows; r++ {
		a.transposed(fmt.Sprintf("transposed%d_neon", r), r, f["tile"])
	}
	a.Go("\n// transposedKernels_neon lists the kernels by rows.\nfunc transposedKernels_neon() []func(*tile) { return []func(*tile){transposed1_neon, transposed2_neon} }\n")
	return a
}

// held writes a kernel for products A·B with a very small inner dimension. The kernel holds a strip of 8 columns of B
// in registers while it loops over the rows of A. It reads B once and in place.
func (a *Asm) held(name string, depth int, transposed bool, f Layout) {
	a.Func(name, "tile", f, 0)
	h := &tile{Asm: a, rows: heldRows, vecs: 1, whole: true}
	columns := make([][]Vec, depth)
	for k := range columns {
		columns[k] = a.Vs(2)
	}
	for range heldRows {
		h.acc = append(h.acc, a.Vs(2))
	}
	h.av, h.bv = a.Vs(1), a.Vs(2)
	b, c, panels := h.Load("b"), h.Load("c"), h.Load("panels")
	h.colBias = h.Load("colBias")
	left, rowA, rowC := h.R(), h.R(), h.R()
	h.Label("panel")
	h.readB(b, columns, transposed)
	h.I("MOVD %s, %v", h.Field("k"), left)
	h.I("MOVD %s, %v", h.Field("a"), rowA)
	h.I("MOVD %v, %v", c, rowC)
	h.I("SUBS $%d, %v", heldRows, left)
	h.I("BLT rest")
	h.pass("rows", heldRows, columns, rowA, rowC)
	h.I("SUBS $%d, %v", heldRows, left)
	h.I("BGE rows")
	h.Label("rest")
	h.I("ADDS $%d, %v", heldRows, left)
	h.I("BEQ passed")
	h.pass("row", 1, columns, rowA, rowC)
	h.I("SUBS $1, %v", left)
	h.I("BNE row")
	h.Label("passed")
	h.AddField("bNext", b)
	h.AddField("cNext", c)
	h.I("CBZ %v, noBias", h.colBias)
	h.AddField("colBiasNext", h.colBias)
	h.Label("noBias")
	h.I("SUBS $1, %v", panels)
	h.I("BNE panel")
	h.I("RET")
}

// readB loads a strip of 8 columns of B into registers, with one pair of registers for each row.
func (t *tile) readB(b Reg, columns [][]Vec, transposed bool) {
	p, step := t.R(), t.Load("bRow")
	t.I("MOVD %v, %v", b, p)
	for j := range 8 {
		if !transposed && j < len(columns) {
			t.LoadPair(p, 0, columns[j][0], columns[j][1])
			t.I("ADD %v, %v", step, p)
		}
		if transposed { // Each stored row is a column of B, so load it one element at a time.
			at := t.R()
			t.I("MOVD %v, %v", p, at)
			for _, v := range columns {
				t.I("VLD1.P 4(%v), %s", at, v[j/4].S(j%4))
			}
			t.I("ADD %v, %v", step, p)
			t.FreeR(at)
		}
	}
	t.FreeR(p, step)
}

// pass computes and stores n rows of the product, and advances the pointers rowA and rowC past them.
func (t *tile) pass(label string, n int, columns [][]Vec, rowA, rowC Reg) {
	aRow, cRow, at := t.Load("aRow"), t.Load("cRow"), t.R()
	load, relu := t.Load("load"), t.Load("relu")
	t.Label(label)
	each := func(f func(acc []Vec)) {
		t.I("MOVD %v, %v", rowC, at)
		for _, acc := range t.acc[:n] {
			f(acc)
			t.I("ADD %v, %v", cRow, at)
		}
	}
	for _, acc := range t.acc[:n] {
		t.Zero(acc...)
	}
	t.I("CBZ %v, %sBegun", load, label)
	each(func(acc []Vec) { t.LoadPair(at, 0, acc[0], acc[1]) })
	t.Label(label + "Begun")
	for _, acc := range t.acc[:n] {
		for k, b := range columns {
			t.I("FMOVS %d(%v), %s", 4*k, rowA, t.av[0].F())
			t.MulAdd(acc[0], b[0], t.av[0], 0)
			t.MulAdd(acc[1], b[1], t.av[0], 0)
		}
		t.I("ADD %v, %v", aRow, rowA)
	}
	t.I("CBZ %v, %sAdded", t.colBias, label)
	t.LoadPair(t.colBias, 0, t.bv[0], t.bv[1])
	for _, acc := range t.acc[:n] {
		t.Three("fadd", acc[0], acc[0], t.bv[0])
		t.Three("fadd", acc[1], acc[1], t.bv[1])
	}
	t.Label(label + "Added")
	t.I("CBZ %v, %sRectified", relu, label)
	for _, acc := range t.acc[:n] {
		t.Rectify(acc[0], t.bv[0])
		t.Rectify(acc[1], t.bv[1])
	}
	t.Label(label + "Rectified")
	each(func(acc []Vec) { t.StorePair(acc[0], acc[1], at, 0) })
	t.I("MOVD %v, %v", at, rowC)
	t.FreeR(aRow, cRow, at, load, relu)
}

// transposed writes a kernel that computes 32 columns for a few rows of A, where B is stored transposed. It transposes
// 4×4 blocks of B in registers and uses them right away.
func (a *Asm) transposed(name string, rows int, f Layout) {
	a.Func(name, "tile", f, 0)
	t := &tile{Asm: a, rows: rows, vecs: 4, whole: true}
	for range rows {
		t.acc = append(t.acc, a.Vs(8))
		t.as = append(t.as, a.R())
	}
	t.av = a.Vs(rows)
	v, u := a.Vs(4), a.Vs(4)
	first := t.Load("a")
	t.rowsOfA(first)
	t.c, t.k = t.Load("c"), t.Load("k")
	t.begin()
	// Use four pointers into B. Pointer i visits columns i, i+4, i+8, and so on.
	step, bs, firsts := t.Load("bRow"), make([]Reg, 4), make([]Reg, 4)
	for i := range bs {
		bs[i] = t.R()
		if i == 0 {
			firsts[i] = t.Load("b")
		} else {
			firsts[i] = t.R()
			t.I("ADD %v, %v, %v", step, firsts[i-1], firsts[i])
		}
	}
	t.I("LSL $2, %v", step)
	t.Label("block")
	for r, p := range t.as {
		t.I("FMOVQ.P 16(%v), %s", p, t.av[r].F())
	}
	for i, p := range firsts {
		t.I("MOVD %v, %v", p, bs[i])
		t.I("ADD $16, %v", p)
	}
	for group := range 8 {
		for i, p := range bs {
			t.I("FMOVQ (%v), %s", p, v[i].F())
			t.I("ADD %v, %v", step, p)
		}
		t.Turn(v, u)
		for k := range v {
			for r, acc := range t.acc {
				t.MulAdd(acc[group], v[k], t.av[r], k)
			}
		}
	}
	t.I("SUBS $4, %v", t.k)
	t.I("BNE block")
	t.eachRow(func(r int, c Reg) {
		for i := 0; i < 8; i += 2 {
			t.StorePair(t.acc[r][i], t.acc[r][i+1], c, 16*i)
		}
	})
	t.I("RET")
}
