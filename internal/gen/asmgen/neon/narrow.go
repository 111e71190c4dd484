package neon

import "fmt"

// narrowCols lists the maximum number of columns in the kernels for products with few columns: first for kernels with
// one row, and then for two rows. The limit is the number of registers, since each output needs four for its partial
// sums.
var narrowCols = []int{6, 3}

// Narrows writes the kernels for products A·B with few columns, where B is stored transposed. They compute each output
// as a dot product of two stored rows. Each output has 16 strided partial sums in four registers, which are added
// together at the end.
func Narrows(f map[string]Layout) *Asm {
	a := New("narrow")
	table := "\n// narrows_neon lists the kernels by rows and columns.\nfunc narrows_neon() [][]func(*narrow) {\n\treturn [][]func(*narrow){\n"
	for r, most := range narrowCols {
		table += "\t\t{"
		for cols := 1; cols <= most; cols++ {
			name := fmt.Sprintf("narrow%dx%d_neon", r+1, cols)
			a.narrow(name, r+1, cols, f["narrow"])
			table += map[bool]string{true: ", "}[cols > 1] + name
		}
		table += "},\n"
	}
	a.Go(table + "\t}\n}\n")
	return a
}

// narrow writes one kernel for matrix products with few columns and a transposed B.
type narrow struct {
	*Asm
	as, bs []Reg // These point to the rows of A and the stored rows of B.
	sums   [][][]Vec
	av, bv []Vec
	tails  Reg // tails points to a stack buffer with the final elements of each row, padded with zeros to 16 elements.
	rest   Reg // rest is the number of elements at the end of each row that do not fill a group of 16.
}

// run is the size in bytes of the 16 float32 values that the inner loop reads from each row per iteration.
const run = 64

func (a *Asm) narrow(name string, rows, cols int, f Layout) {
	a.Func(name, "narrow", f, 16+run*(rows+cols))
	n := &narrow{Asm: a}
	for range rows {
		var row [][]Vec
		for range cols {
			row = append(row, a.Vs(4))
		}
		n.sums = append(n.sums, row)
	}
	n.av, n.bv = a.Vs(2*rows), a.Vs(2)
	n.begin(rows, cols)
	c, panels := n.Load("c"), n.Load("panels")
	prefetch, left, whole := n.R(), n.R(), n.Load("whole")
	n.Label("panel")
	for _, row := range n.sums {
		for _, s := range row {
			n.Zero(s...)
		}
	}
	n.I("MOVD %s, %v", n.Field("prefetch"), prefetch)
	n.I("ADD %v, %v", n.as[0], prefetch)
	n.I("MOVD %v, %v", whole, left)
	n.I("CBZ %v, tail", left)
	n.Label("run")
	n.I("PRFM (%v), PLDL1KEEP", prefetch)
	n.I("ADD $%d, %v", run, prefetch)
	n.step(func(i int) (Reg, int) { return append(n.as, n.bs...)[i], 0 })
	for _, p := range append(n.as, n.bs...) {
		n.I("ADD $%d, %v", run, p)
	}
	n.I("SUBS $%d, %v", run, left)
	n.I("BNE run")
	n.Label("tail")
	n.I("CBZ %v, summed", n.rest)
	for r, p := range n.as {
		n.copyTail(p, run*r)
	}
	n.step(func(i int) (Reg, int) { return n.tails, run * i })
	n.Label("summed")
	n.finish(c)
	n.next(c, whole)
	n.I("SUBS $1, %v", panels)
	n.I("BNE panel")
	n.I("RET")
}

// begin loads the addresses of the rows of A and B. It also copies the final elements of B's rows into the zero-padded
// buffer n.tails.
func (n *narrow) begin(rows, cols int) {
	step := n.Load("aRow")
	n.as = []Reg{n.Load("a")}
	for r := 1; r < rows; r++ {
		n.as = append(n.as, n.R())
		n.I("ADD %v, %v, %v", step, n.as[r-1], n.as[r])
	}
	first, places := n.Load("b"), n.Load("bRows")
	for c := range cols {
		n.bs = append(n.bs, n.R())
		n.I("MOVD %d(%v), %v", 8*c, places, n.bs[c])
		n.I("ADD %v, %v", first, n.bs[c])
	}
	n.FreeR(step, first, places)
	n.tails, n.rest = n.R(), n.Load("mask")
	n.I("ADD $16, RSP, %v", n.tails)
	n.I("CBZ %v, begun", n.rest)
	more, whole, p := n.Load("mask2"), n.Load("whole"), n.R()
	n.I("MOVD (%v), %[1]v", n.rest)
	n.I("MOVD (%v), %[1]v", more)
	n.I("ADD %v, %v", more, n.rest)
	n.Zero(n.av[0])
	for at := 0; at < run*(rows+cols); at += 32 {
		n.StorePair(n.av[0], n.av[0], n.tails, at)
	}
	for c, b := range n.bs {
		n.I("ADD %v, %v, %v", whole, b, p)
		n.copyTail(p, run*(rows+c))
	}
	n.FreeR(more, whole, p)
	n.Label("begun")
}

// copyTail copies the last n.rest elements of a row into the zero-padded buffer n.tails, at the given byte offset.
func (n *narrow) copyTail(row Reg, at int) {
	from, to := n.R(), n.R()
	n.I("MOVD %v, %v", row, from)
	n.I("ADD $%d, %v, %v", at, n.tails, to)
	for bit, move := range []string{"FMOVS", "FMOVD", "FMOVQ"} {
		skip := n.NewLabel("skip")
		n.I("TBZ $%d, %v, %s", bit, n.rest, skip)
		n.I("%s.P %d(%v), %s", move, 4<<bit, from, n.bv[0].F())
		n.I("%s.P %s, %d(%v)", move, n.bv[0].F(), 4<<bit, to)
		n.Label(skip)
	}
	skip := n.NewLabel("skip")
	n.I("TBZ $3, %v, %s", n.rest, skip)
	n.LoadPair(from, 0, n.bv[0], n.bv[1])
	n.StorePair(n.bv[0], n.bv[1], to, 0)
	n.Label(skip)
	n.FreeR(from, to)
}

// step accumulates the next 16 elements of each dot product. The callback returns the base register and offset of row
// i, where the rows of A are numbered first and the rows of B after them.
func (n *narrow) step(place func(i int) (Reg, int)) {
	for half := range 2 {
		for r := range n.sums {
			base, at := place(r)
			n.LoadPair(base, at+32*half, n.av[2*r], n.av[2*r+1])
		}
		for c := range n.bs {
			base, at := place(len(n.as) + c)
			n.LoadPair(base, at+32*half, n.bv[0], n.bv[1])
			for i, b := range n.bv {
				for r, row := range n.sums {
					n.Three("fmla", row[c][2*half+i], n.av[2*r+i], b)
				}
			}
		}
	}
}

// finish adds up the 16 partial sums of each output by repeated halving, and stores the result. Depending on the
// kernel's arguments, it first adds the old output, adds the bias, and applies ReLU.
func (n *narrow) finish(c Reg) {
	at, step, bias, load, relu := n.R(), n.Load("cRow"), n.Load("bias"), n.Load("load"), n.Load("relu")
	n.I("MOVD %v, %v", c, at)
	for r, row := range n.sums {
		for first := 0; first < len(row); first += 4 {
			cols := row[first:min(first+4, len(row))]
			sum, other := n.join(cols), n.bv[0]
			done := n.NewLabel("begun")
			n.I("CBZ %v, %s", load, done)
			n.columns(len(cols), other, at, 4*first, false)
			n.Three("fadd", sum, sum, other)
			n.Label(done)
			done = n.NewLabel("biased")
			n.I("CBZ %v, %s", bias, done)
			n.columns(len(cols), other, bias, 4*first, false)
			n.Three("fadd", sum, sum, other)
			n.Label(done)
			done = n.NewLabel("rectified")
			n.I("CBZ %v, %s", relu, done)
			n.Rectify(sum, other)
			n.Label(done)
			n.columns(len(cols), sum, at, 4*first, true)
		}
		if r < len(n.sums)-1 {
			n.I("ADD %v, %v", step, at)
		}
	}
	n.FreeR(at, step, bias, load, relu)
}

// join adds up the partial sums of up to four columns, and returns the totals in one register.
func (n *narrow) join(cols [][]Vec) Vec {
	for _, s := range cols {
		n.Three("fadd", s[0], s[0], s[2])
		n.Three("fadd", s[1], s[1], s[3])
		n.Three("fadd", s[0], s[0], s[1])
	}
	sum := func(i int) Vec { return cols[min(i, len(cols)-1)][0] }
	var halves [2]Vec
	for i := range halves {
		x, y := n.av[0], n.av[1]
		halves[i] = cols[0][1+i]
		n.Three("zip1.2d", x, sum(2*i), sum(2*i+1))
		n.Three("zip2.2d", y, sum(2*i), sum(2*i+1))
		n.Three("fadd", halves[i], x, y)
	}
	n.Three("faddp", halves[0], halves[0], halves[1])
	return halves[0]
}

// columns loads or stores the first cols floats of v, where cols is from 1 to 4.
func (n *narrow) columns(cols int, v Vec, base Reg, at int, store bool) {
	move := func(op string, at int) {
		if store {
			n.I("%s %s, %d(%v)", op, v.F(), at, base)
		} else {
			n.I("%s %d(%v), %s", op, at, base, v.F())
		}
	}
	move([]string{"FMOVS", "FMOVD", "FMOVD", "FMOVQ"}[cols-1], at)
	if cols != 3 {
		return
	}
	p := n.R()
	n.I("ADD $%d, %v, %v", at+8, base, p)
	if store {
		n.I("VST1 %s, (%v)", v.S(2), p)
	} else {
		n.I("VLD1 (%v), %s", p, v.S(2))
	}
	n.FreeR(p)
}

// next advances A and C to their next rows, and rewinds the pointers into A and B to the start of a row.
func (n *narrow) next(c, whole Reg) {
	aRow, cRow := n.Load("aRow"), n.Load("cRow")
	for range n.as {
		n.I("ADD %v, %v", cRow, c)
	}
	for _, p := range n.as {
		for range n.as {
			n.I("ADD %v, %v", aRow, p)
		}
	}
	for _, p := range append(n.as, n.bs...) {
		n.I("SUB %v, %v", whole, p)
	}
	n.FreeR(aRow, cRow)
}
