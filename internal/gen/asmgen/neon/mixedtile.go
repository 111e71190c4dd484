package neon

import "fmt"

// mixedDepth is the unroll factor of the inner loop, in 32-bit words of four int8 values.
const mixedDepth = 2

// mixedTile writes a kernel that multiplies the quantized operands of a mixed-precision product. For each row, it keeps
// four registers of integer sums over the whole inner dimension.
type mixedTile struct {
	*Asm
	sums [][]Vec
	a    []Reg // a points to each row of the left matrix.
	b    Reg
}

// mixedForm describes one variant of the mixed-precision kernel: for plain NEON, for SDOT, or for I8MM.
type mixedForm struct {
	suffix     string
	rows, cols int
	step       func(*mixedTile)            // step accumulates mixedDepth words, and advances the row pointers.
	row        func(*mixedTile, int) []Vec // row returns the sums of a row, in column order.
	arrange    string                      // arrange is the name of the kernel that reorders a panel of B, or "nil".
}

// mixed writes the kernels for mixed-precision products, which mixed_kernels.go in package tensor specifies.
func (a *Asm) mixed(f Layout) {
	a.mixedArrange(f)
	for _, m := range []mixedForm{
		{"_neon", 4, 8, (*mixedTile).widening, (*mixedTile).rowOfHalves, "nil"},
		{"_sdot", 6, 16, (*mixedTile).dots, func(t *mixedTile, r int) []Vec { return t.sums[r] }, "nil"},
		{"_i8mm", 6, 16, (*mixedTile).squares, (*mixedTile).rowOfSquares, "mixedArrange_i8mm"},
	} {
		a.Func("mixedMultiply"+m.suffix, "mixedTile", f, 0)
		a.mixedMultiply(m)
		a.Go(fmt.Sprintf("\nfunc mixed%s() mixedKernel {\nreturn mixedKernel{rows: %d, cols: %d, depth: %d, multiply: mixedMultiply%[1]s, arrange: %[5]s}\n}\n",
			m.suffix, m.rows, m.cols, mixedDepth, m.arrange))
	}
}

func (a *Asm) mixedMultiply(m mixedForm) {
	t := &mixedTile{Asm: a, a: a.Rs(m.rows), b: a.Load("b")}
	panels, column := a.Load("panels"), a.R()
	a.I("MOVD ZR, %v", column)
	a.Label("panel")
	t.eachRow("ahead", column, func(_ int, at Reg) { a.I("PRFM (%v), PLDL2KEEP", at) })
	t.eachRow("a", -1, func(r int, at Reg) { a.I("MOVD %v, %v", at, t.a[r]) })
	for r := range m.rows {
		t.sums = append(t.sums, a.Vs(4))
		for _, v := range t.sums[r] {
			a.I("VMOVI $0, %v.B16", v)
		}
	}
	words := a.Load("words")
	a.Label("words")
	m.step(t)
	a.I("ADD $%d, %v", 4*mixedDepth*m.cols, t.b)
	a.I("SUBS $%d, %v", mixedDepth, words)
	a.I("BNE words")
	t.eachRow("c", column, func(r int, at Reg) {
		row := m.row(t, r)
		for v := 0; v < len(row); v += 2 {
			a.StorePair(row[v], row[v+1], at, 16*v)
		}
	})
	a.I("ADD $%d, %v", 4*m.cols, column)
	a.repeat("panel", panels)
	a.I("RET")
}

// eachRow calls f with the address of each row of the named matrix argument. The register column holds a byte offset to
// add to each address. Pass -1 for no offset.
func (t *mixedTile) eachRow(matrix string, column Reg, f func(r int, at Reg)) {
	at, step := t.Load(matrix), t.Load(matrix+"Row")
	if column >= 0 {
		t.I("ADD %v, %v", column, at)
	}
	for r := range t.a {
		if r > 0 {
			t.I("ADD %v, %v", step, at)
		}
		f(r, at)
	}
	t.FreeR(at, step)
}

// nextWords loads the next two 32-bit words of row r into the lower half of v, and advances the row's pointer.
func (t *mixedTile) nextWords(r int, v Vec) { t.I("FMOVD.P 8(%v), %s", t.a[r], v.F()) }

// widening emits the inner loop's body for CPUs without dot product instructions. It keeps two partial sums for each
// column.
func (t *mixedTile) widening() {
	w := t.Vs(4)
	t.LoadPair(t.b, 0, w[0], w[1])
	t.LoadPair(t.b, 32, w[2], w[3])
	for r, row := range t.sums {
		x := t.V()
		t.nextWords(r, x)
		t.addWidened(row, w, x, 0)
		t.Free(x)
	}
	t.Free(w...)
}

func (t *mixedTile) rowOfHalves(r int) []Vec { return t.joinHalves(t.sums[r]) }

// dots emits the inner loop's body for CPUs with the SDOT instruction.
func (t *mixedTile) dots() {
	x, w := t.Vs(len(t.a)), t.Vs(2)
	for r, v := range x {
		t.nextWords(r, v)
	}
	for i := 0; i < 4*mixedDepth; i += 2 {
		t.LoadPair(t.b, 16*i, w[0], w[1])
		for r, row := range t.sums {
			t.dot(row[i%4], w[0], x[r], i/4)
			t.dot(row[i%4+1], w[1], x[r], i/4)
		}
	}
	t.Free(append(x, w...)...)
}

// squares emits the inner loop's body for CPUs with the SMMLA instruction, which computes a 2×2 block of outputs from 8
// bytes of each row and column. The eight accumulators of a pair of rows hold one such block each. The first four cover
// the left half of the panel.
func (t *mixedTile) squares() {
	x, w := t.Vs(len(t.a)/2), t.Vs(4)
	for i, v := range x {
		t.nextWords(2*i, v)
		t.nextWords(2*i+1, w[i])
		t.Three("zip1.2d", v, v, w[i])
	}
	for half := range 2 {
		t.LoadPair(t.b, 64*half, w[0], w[1])
		t.LoadPair(t.b, 64*half+32, w[2], w[3])
		for j, m := range w {
			for i, n := range x {
				d := t.sums[2*i+half][j]
				t.word(0x4e80a400|uint32(m)<<16|uint32(n)<<5|uint32(d), "smmla v%d.4s, v%d.16b, v%d.16b", int(d), int(n), int(m))
			}
		}
	}
	t.Free(append(x, w...)...)
}

// rowOfSquares extracts the sums of row r from SMMLA's 2×2 blocks. The returned registers have already been freed, so
// the caller must store them before it allocates others.
func (t *mixedTile) rowOfSquares(r int) []Vec {
	row := t.Vs(4)
	for v := range row {
		squares := t.sums[r&^1+v/2][v%2*2:]
		t.Three([]string{"zip1.2d", "zip2.2d"}[r%2], row[v], squares[0], squares[1])
	}
	t.Free(row...)
	return row
}

// mixedArrange writes the kernel that reorders a panel of B for the SMMLA instruction. The panel has 16 columns of
// 32-bit words, and its shape changes from (words, 16) to (words / 2, 16, 2).
func (a *Asm) mixedArrange(f Layout) {
	a.Func("mixedArrange_i8mm", "mixedTile", f, 0)
	b, words, v, pair := a.Load("b"), a.Load("words"), a.Vs(8), a.Vs(2)
	a.Label("words")
	for i := 0; i < len(v); i += 2 {
		a.LoadPair(b, 16*i, v[i], v[i+1])
	}
	for i := range 4 {
		a.Three("zip1", pair[0], v[i], v[i+4])
		a.Three("zip2", pair[1], v[i], v[i+4])
		a.StorePair(pair[0], pair[1], b, 32*i)
	}
	a.I("ADD $128, %v", b)
	a.I("SUBS $2, %v", words)
	a.I("BNE words")
	a.I("RET")
}
