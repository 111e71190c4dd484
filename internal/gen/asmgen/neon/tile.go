package neon

import "fmt"

// rows is the maximum number of rows in a tile of a matrix product. The largest tile uses all 32 registers: 24 for its
// sums, 6 for four elements from each row of A, and 2 for B.
const rows = 6

// tile writes one kernel of the matrix product C = A·B. The kernel keeps a tile of C in registers while it loops over
// the inner dimension k:
//
//	acc[r][v] += b[v] * a[r]        r < rows, v < 2*vecs
//
// Here b[v] is a register from a row of B, and a[r] is an element from row r of A. NEON can multiply by a single
// element of a register, so one load per row of A serves four steps along k.
type tile struct {
	*Asm
	rows, vecs int
	whole      bool // whole is true if the kernel never has to handle a partial last vector.

	as                     []Reg // as points to each row of A.
	b, bRow, c, k          Reg
	prefetch, prefetchStep Reg // These hold the next address to prefetch, and its increment.
	panels                 Reg
	colBias, rowBias       Reg
	acc                    [][]Vec
	av, bv                 []Vec
}

// Products writes the kernels of the matrix product.
func Products(f map[string]Layout) *Asm {
	a := New("gemm")
	for r := 1; r <= rows; r++ {
		for vecs := 1; vecs <= 2; vecs++ {
			a.tile(fmt.Sprintf("tile%dx%d_neon", r, vecs), r, vecs, false, f["tile"])
			a.lanes(fmt.Sprintf("lane%dx%d_neon", r, vecs), r, vecs, f["tile"])
		}
		for _, vecs := range wideVecs[r-1] {
			a.tile(fmt.Sprintf("wide%dx%d_neon", r, vecs), r, vecs, true, f["tile"])
		}
	}
	a.peak(f["pack"])
	for _, kind := range []string{"tile", "lane"} {
		fmt.Fprintf(&a.stubs, "\n// %ss_neon lists the kernels by vectors and rows.\nfunc %[1]ss_neon() [2][]func(*tile) {\n\treturn [2][]func(*tile){\n", kind)
		for vecs := 1; vecs <= 2; vecs++ {
			a.list(rows, func(r int) string { return fmt.Sprintf("%s%dx%d_neon", kind, r, vecs) })
		}
		a.stubs.WriteString("\t}\n}\n")
	}
	a.stubs.WriteString("\n// wides_neon lists the kernels by rows.\nfunc wides_neon() [][]wideTile {\n\treturn [][]wideTile{\n")
	for r, all := range wideVecs {
		a.list(len(all), func(i int) string { return fmt.Sprintf("{%d, wide%dx%[1]d_neon}", all[i-1], r+1) })
	}
	a.stubs.WriteString("\t}\n}\n")
	return a
}

// list writes one row of a Go table of kernels, with the entries name(1) to name(n).
func (a *Asm) list(n int, name func(i int) string) {
	a.stubs.WriteString("\t\t{")
	for i := 1; i <= n; i++ {
		if i > 1 {
			a.stubs.WriteString(", ")
		}
		a.stubs.WriteString(name(i))
	}
	a.stubs.WriteString("},\n")
}

// wideVecs lists the tile widths, in vectors, of the kernels that read B in place. wideVecs[r-1] is for tiles of r
// rows. The widths are limited by the number of registers.
var wideVecs = [rows][]int{{8, 4}, {4}, {4}, {3}, {2}, {2}}

func (a *Asm) newTile(name string, rows, vecs int, f Layout) *tile {
	a.Func(name, "tile", f, 0)
	t := &tile{Asm: a, rows: rows, vecs: vecs}
	for range rows {
		t.acc = append(t.acc, a.Vs(2*vecs))
		t.as = append(t.as, a.R())
	}
	t.av, t.bv = a.Vs(rows), a.Vs(2)
	t.b, t.k = a.R(), a.R()
	return t
}

// tile writes a matrix product kernel that stores float32 results.
func (a *Asm) tile(name string, rows, vecs int, whole bool, f Layout) {
	t := a.newTile(name, rows, vecs, f)
	t.whole = whole
	first, firstB := t.Load("a"), t.Load("b")
	t.bRow, t.c, t.panels = t.Load("bRow"), t.Load("c"), t.Load("panels")
	t.colBias, t.rowBias = t.Load("colBias"), t.Load("rowBias")
	t.prefetch, t.prefetchStep = t.Load("aheadAddr"), t.Load("aheadStep")
	left := t.Load("aheadLeft")
	t.Label("panel")
	t.rowsOfA(first)
	t.I("MOVD %v, %v", firstB, t.b)
	t.I("MOVD %s, %v", t.Field("k"), t.k)
	t.startPrefetch(left)
	t.begin()
	t.sum("", t.ahead)
	t.finish()
	t.AddField("aNext", first)
	t.AddField("bNext", firstB)
	t.AddField("cNext", t.c)
	t.I("SUBS $1, %v", t.panels)
	t.I("BNE panel")
	t.I("RET")
}

// rowsOfA sets the pointer to each row of A, given the address of the first row.
func (t *tile) rowsOfA(first Reg) {
	t.I("MOVD %v, %v", first, t.as[0])
	if t.rows == 1 {
		return
	}
	step := t.Load("aRow")
	for r := 1; r < t.rows; r++ {
		t.I("ADD %v, %v, %v", step, t.as[r-1], t.as[r])
	}
	t.FreeR(step)
}

// startPrefetch prefetches the current tile of the output C. It also counts, in the given register, the rows of B that
// remain to be prefetched. The inner loop prefetches one row per four steps along k, and startPrefetch disables that
// once no rows remain.
func (t *tile) startPrefetch(left Reg) {
	t.eachRow(func(r int, c Reg) {
		for at := 0; at < 32*t.vecs; at += 64 {
			t.I("PRFM %d(%v), PSTL1KEEP", at, c)
		}
	})
	t.I("CMP $0, %v", left)
	t.I("CSEL GT, %v, ZR, %v", t.prefetchStep, t.prefetchStep)
	t.I("CSEL GT, %v, %v, %v", t.prefetch, t.arg, t.prefetch)
	t.I("SUB %v>>2, %v", t.k, left)
}

// ahead prefetches a row of the next panel of B.
func (t *tile) ahead() {
	t.I("PRFM (%v), PLDL1KEEP", t.prefetch)
	t.I("ADD %v, %v", t.prefetchStep, t.prefetch)
}

// sum writes the loop over the inner dimension k. If the rows of A are contiguous in memory, the kernel uses a loop
// that is unrolled four times. The callback emits extra code for every iteration of that loop.
func (t *tile) sum(label string, each func()) {
	aCol := t.Load("aCol")
	t.I("CMP $4, %v", aCol)
	t.I("BNE %srest", label)
	t.I("SUBS $4, %v", t.k)
	t.I("BLT %sfew", label)
	t.Label(label + "steps")
	each()
	for r, a := range t.as {
		t.I("FMOVQ.P 16(%v), %s", a, t.av[r].F())
	}
	for i := range 4 {
		t.step(i)
	}
	t.I("SUBS $4, %v", t.k)
	t.I("BGE %ssteps", label)
	t.Label(label + "few")
	t.I("ADD $4, %v", t.k)
	t.Label(label + "rest")
	t.I("CBZ %v, %ssummed", t.k, label)
	t.Label(label + "one")
	for r, a := range t.as {
		t.I("FMOVS (%v), %s", a, t.av[r].F())
		t.I("ADD %v, %v", aCol, a)
	}
	t.step(0)
	t.I("SUBS $1, %v", t.k)
	t.I("BNE %sone", label)
	t.Label(label + "summed")
	t.FreeR(aCol)
}

// step emits one step along the inner dimension, using element i of each register that was loaded from A.
func (t *tile) step(i int) {
	for v := 0; v < 2*t.vecs; v += 2 {
		t.LoadPair(t.b, 16*v, t.bv[0], t.bv[1])
		for half, b := range t.bv {
			for r, a := range t.av {
				t.MulAdd(t.acc[r][v+half], b, a, i)
			}
		}
	}
	t.I("ADD %v, %v", t.bRow, t.b)
}

// eachRow calls f with the address of each row of the output C.
func (t *tile) eachRow(f func(r int, c Reg)) {
	c, step := t.R(), t.Load("cRow")
	t.I("MOVD %v, %v", t.c, c)
	for r := range t.rows {
		f(r, c)
		if r < t.rows-1 {
			t.I("ADD %v, %v", step, c)
		}
	}
	t.FreeR(c, step)
}

// parts emits the code of f twice, with a run-time branch between the versions. One version handles a full last vector
// and gets nil. The other handles a partial last vector.
func (t *tile) parts(name string, f func(last *Part)) {
	if t.whole {
		f(nil)
		return
	}
	n := t.Load("mask")
	t.I("CBNZ %v, %sPart", n, name)
	f(nil)
	t.I("JMP %sEnd", name)
	t.Label(name + "Part")
	t.I("MOVD (%v), %[1]v", n)
	f(&Part{n})
	t.Label(name + "End")
	t.FreeR(n)
}

// get loads vector v of a row.
func (t *tile) get(last *Part, v int, from Reg, x, y Vec) {
	if last != nil && v == t.vecs-1 {
		t.LoadPart(*last, from, 32*v, x, y)
	} else {
		t.LoadPair(from, 32*v, x, y)
	}
}

// put stores vector v of a row.
func (t *tile) put(last *Part, v int, x, y Vec, to Reg) {
	if last != nil && v == t.vecs-1 {
		t.StorePart(*last, x, y, to, 32*v)
	} else {
		t.StorePair(x, y, to, 32*v)
	}
}

func (t *tile) clear() {
	for _, row := range t.acc {
		t.Zero(row...)
	}
}

// begin initializes the accumulators to +0, or loads them from C if the kernel's load argument is set.
func (t *tile) begin() {
	t.clear()
	load := t.Load("load")
	t.I("CBZ %v, begun", load)
	t.FreeR(load)
	t.parts("load", func(last *Part) {
		t.eachRow(func(r int, c Reg) {
			for v := range t.vecs {
				t.get(last, v, c, t.acc[r][2*v], t.acc[r][2*v+1])
			}
		})
	})
	t.Label("begun")
}

// finish adds the optional column and row biases, applies the optional ReLU, and stores the tile.
func (t *tile) finish() {
	t.I("CBZ %v, noColBias", t.colBias)
	t.parts("colBias", func(last *Part) {
		for v := range t.vecs {
			t.get(last, v, t.colBias, t.bv[0], t.bv[1])
			for _, row := range t.acc {
				t.Three("fadd", row[2*v], row[2*v], t.bv[0])
				t.Three("fadd", row[2*v+1], row[2*v+1], t.bv[1])
			}
		}
	})
	t.AddField("colBiasNext", t.colBias)
	t.Label("noColBias")
	t.I("CBZ %v, noRowBias", t.rowBias)
	t.addRowBias()
	t.AddField("rowBiasNext", t.rowBias)
	t.Label("noRowBias")
	t.rectify()
	t.parts("store", func(last *Part) {
		t.eachRow(func(r int, c Reg) {
			for v := range t.vecs {
				t.put(last, v, t.acc[r][2*v], t.acc[r][2*v+1], c)
			}
		})
	})
}

// addRowBias adds each row's bias to its accumulators.
func (t *tile) addRowBias() {
	for r, row := range t.acc {
		t.Spread(fmt.Sprintf("%d(%v)", 4*r, t.rowBias), t.bv[0])
		for _, v := range row {
			t.Three("fadd", v, v, t.bv[0])
		}
	}
}

// rectify applies ReLU to the accumulators if the kernel's relu argument is set.
func (t *tile) rectify() {
	relu := t.Load("relu")
	t.I("CBZ %v, rectified", relu)
	t.FreeR(relu)
	for _, row := range t.acc {
		for i, v := range row {
			t.Rectify(v, t.bv[i%2])
		}
	}
	t.Label("rectified")
}

// peak writes a kernel for measuring the CPU's peak throughput. Each round counts as 24 fused multiply-adds on vectors
// of 8 floats. NEON registers hold only 4 floats, so a round has 48 instructions, on 24 independent accumulators.
func (a *Asm) peak(f Layout) {
	a.Func("peak_neon", "pack", f, 0)
	n, chains, x := a.Load("n"), a.Vs(24), a.V()
	a.Zero(append(chains, x)...)
	a.Label("round")
	for range 2 {
		for _, v := range chains {
			a.MulAdd(v, x, x, 0)
		}
	}
	a.I("SUBS $1, %v", n)
	a.I("BNE round")
	a.I("RET")
}
