package main

import (
	"fmt"
	"slices"

	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// tiles writes the inner kernels of the general matrix product. For each tile height and width, it writes two kernels.
// One stores float32 results. The other quantizes the result of each lane (slice of the batch) and adds it as integers.
func tiles(c *build.Context, s isa, f layout) {
	for rows := 1; rows <= s.rows; rows++ {
		for vecs := 1; vecs <= 2; vecs++ {
			for _, lanes := range []bool{false, true} {
				t := &tile{Context: c, isa: s, f: f, rows: rows, vecs: vecs, lanes: lanes}
				t.write()
			}
		}
	}
}

// tileTable returns the Go source of the table of kernels that tiles writes.
func tileTable(s isa) string {
	text := fmt.Sprintf("\n// tiles_%s lists the kernels by vectors and rows.\nfunc tiles_%[1]s() (tiles, lanes [2][]func(*tile)) {\n", s.name)
	for _, kind := range []string{"tile", "lane"} {
		text += fmt.Sprintf("\t%ss = [2][]func(*tile){\n", kind)
		for vecs := 1; vecs <= 2; vecs++ {
			text += "\t\t{"
			for rows := 1; rows <= s.rows; rows++ {
				if rows > 1 {
					text += ", "
				}
				text += fmt.Sprintf("%s%dx%d_%s", kind, rows, vecs, s.name)
			}
			text += "},\n"
		}
		text += "\t}\n"
	}
	return text + "\treturn tiles, lanes\n}\n"
}

// tile writes one kernel of the matrix product C = A·B. The kernel keeps a tile of C in registers while it loops over
// the inner dimension k:
//
//	acc[r][v] += a[r] * b[v]        r < rows, v < vecs
//
// Here a[r] is a broadcast element from row r of A, and b[v] is a vector from a row of B. All rows of A are addressed
// relative to one pointer.
type tile struct {
	*build.Context
	isa
	f          layout
	rows, vecs int
	lanes      bool
	whole      bool // whole is true if the kernel never has to handle a partial last vector.

	t        reg.GPVirtual
	a        reg.GPVirtual
	odd      map[int]reg.GPVirtual // odd maps each odd number n to a register that holds n times the row stride of A.
	b        reg.GPVirtual
	bRow     reg.GPVirtual
	bRow3    reg.GPVirtual
	k        reg.GPVirtual
	prefetch reg.GPVirtual // prefetch is the next address to prefetch.
	left     reg.GPVirtual // left counts the loop iterations until the prefetch target changes.
	local    operand.Mem   // local is the stack area for the values that change from one tile to the next.
	acc      [][]reg.VecVirtual
	bv, av   []reg.VecVirtual
}

func (t *tile) field(name string) operand.Mem {
	at, ok := t.f[name]
	if !ok {
		panic("tile has no field " + name)
	}
	return operand.Mem{Base: t.t, Disp: at}
}

func (t *tile) load(name string) reg.GPVirtual {
	r := t.GP64()
	t.MOVQ(t.field(name), r)
	return r
}

// frameArgs lists the arguments that a kernel modifies, and therefore copies to its stack frame. The slot of the
// argument "lanes" is reused. It holds the end address of the list with the size of each lane (slice of the batch).
var frameArgs = []string{"a", "b", "c", "rowBias", "colBias", "panels", "lanes", "laneMax", "aheadAddr", "aheadLeft"}

// frameVars lists a kernel's other stack variables: the remaining steps along k, the address and number of the rows of
// C to prefetch, and the stride between prefetches.
var frameVars = []string{"k", "cAddr", "cLeft", "prefetchStep"}

func (t *tile) frameSlot(name string) operand.Mem {
	return t.local.Offset(8 * slices.Index(slices.Concat(frameArgs, frameVars), name))
}

func (t *tile) write() {
	kind := "tile"
	if t.lanes {
		kind = "lane"
	}
	t.t = function(t.Context, fmt.Sprintf("%s%dx%d_%s", kind, t.rows, t.vecs, t.name), "tile")
	t.acc = make([][]reg.VecVirtual, t.rows)
	for r := range t.acc {
		for range t.vecs {
			t.acc[r] = append(t.acc[r], t.vec(t.Context))
		}
	}
	for range t.vecs {
		t.bv = append(t.bv, t.vec(t.Context))
	}
	t.av = []reg.VecVirtual{t.vec(t.Context), t.vec(t.Context)}

	t.local = t.AllocLocal(8 * (len(frameArgs) + len(frameVars)))
	for _, name := range frameArgs {
		t.MOVQ(t.load(name), t.frameSlot(name))
	}
	t.Label("panel")
	t.a, t.b = t.GP64(), t.GP64()
	t.MOVQ(t.frameSlot("a"), t.a)
	t.MOVQ(t.frameSlot("b"), t.b)
	t.planPrefetchOfC()
	if t.lanes {
		t.laneLoop()
	} else {
		t.begin()
		t.MOVQ(t.load("k"), t.frameSlot("k"))
		t.sum()
		t.finish()
	}
	t.next()
	t.VZEROUPPER()
	t.RET()
}

// next advances the pointers into A, B and C to the next tile, and repeats the outer loop if any tiles remain.
func (t *tile) next() {
	t.advance("a", "b", "c")
	t.DECQ(t.frameSlot("panels"))
	t.JNE(operand.LabelRef("panel"))
}

// advance moves the named pointers in the stack frame to the next tile.
func (t *tile) advance(names ...string) {
	step := t.GP64()
	for _, p := range names {
		t.MOVQ(t.field(p+"Next"), step)
		t.ADDQ(step, t.frameSlot(p))
	}
}

// rowsOfA loads the strides that are needed to address all rows of A relative to the first row. Its argument points to
// that row, and is returned unchanged.
func (t *tile) rowsOfA(first reg.GPVirtual) reg.GPVirtual {
	t.odd = t.oddMultiples(t.load("aRow"), t.rows)
	return first
}

// oddMultiples computes step, 3*step, 5*step and so on, for all odd factors below rows. Together with x86's scaled
// addressing, these registers can address every row from one base pointer.
func (t *tile) oddMultiples(step reg.GPVirtual, rows int) map[int]reg.GPVirtual {
	odd := map[int]reg.GPVirtual{1: step}
	for i := 3; i < rows; i += 2 {
		odd[i] = t.GP64()
		t.LEAQ(operand.Mem{Base: odd[i-2], Index: step, Scale: 2}, odd[i])
	}
	return odd
}

// multiple returns the address of row r of a matrix, given a pointer to its first row. It factors r into an odd number
// and a power of two. The given map provides the odd multiple of the row stride, and the addressing mode scales it by
// 1, 2, 4 or 8.
func multiple(first reg.GPVirtual, odd map[int]reg.GPVirtual, r int) operand.Mem {
	m := operand.Mem{Base: first}
	if r > 0 {
		m.Index, m.Scale = odd[r/(r&-r)], uint8(r&-r)
	}
	return m
}

// rowOfA returns the address of the current element in row r of A.
func (t *tile) rowOfA(r int) operand.Mem { return multiple(t.a, t.odd, r) }

// loop writes an unrolled loop over the inner dimension k, followed by a loop for the remainder. It is given the unroll
// factor, and a callback that emits one step.
func (t *tile) loop(name string, steps int, step func()) {
	t.SUBQ(operand.Imm(uint64(steps)), t.k)
	t.JLT(operand.LabelRef(name + "Rest"))
	t.Label(name + "Steps")
	for range steps {
		step()
	}
	t.SUBQ(operand.Imm(uint64(steps)), t.k)
	t.JGE(operand.LabelRef(name + "Steps"))
	t.Label(name + "Rest")
	t.ADDQ(operand.Imm(uint64(steps)), t.k)
	t.JEQ(operand.LabelRef(name + "Done"))
	t.Label(name + "One")
	step()
	t.DECQ(t.k)
	t.JNE(operand.LabelRef(name + "One"))
	t.Label(name + "Done")
}

// eachC calls f for each vector of the tile, together with its address in the output C.
func (t *tile) eachC(f func(r, v int, at operand.Mem)) {
	c, step := t.GP64(), t.load("cRow")
	t.MOVQ(t.frameSlot("c"), c)
	for r := range t.rows {
		for v := range t.vecs {
			f(r, v, operand.Mem{Base: c, Disp: v * t.bytes()})
		}
		if r < t.rows-1 {
			t.ADDQ(step, c)
		}
	}
}

// parts emits the code of f twice, with a run-time branch between the versions. One version handles a full last vector,
// and gets a nil mask. The other handles a partial last vector, and gets the mask of its valid elements.
func (t *tile) parts(name string, f func(last *mask)) {
	if t.whole {
		f(nil)
		return
	}
	p := t.load("mask")
	t.TESTQ(p, p)
	t.JNE(operand.LabelRef(name + "Part"))
	f(nil)
	t.JMP(operand.LabelRef(name + "End"))
	t.Label(name + "Part")
	m := t.loadMask(t.Context, operand.Mem{Base: p})
	f(&m)
	t.Label(name + "End")
}

func (t *tile) get(last *mask, v int, from operand.Mem, to reg.VecVirtual) {
	if last != nil && v == t.vecs-1 {
		t.loadPart(t.Context, *last, from, to)
	} else {
		t.VMOVUPS(from, to)
	}
}

func (t *tile) put(last *mask, v int, from reg.VecVirtual, to operand.Mem) {
	if last != nil && v == t.vecs-1 {
		t.storePart(t.Context, *last, from, to)
	} else {
		t.VMOVUPS(from, to)
	}
}

func (t *tile) clear() {
	for _, row := range t.acc {
		for _, v := range row {
			t.zero(t.Context, v)
		}
	}
}

// begin initializes the accumulators to +0, or loads them from C if the kernel's load argument is set.
func (t *tile) begin() {
	t.clear()
	t.CMPQ(t.field("load"), operand.Imm(0))
	t.JEQ(operand.LabelRef("begun"))
	t.parts("load", func(last *mask) {
		t.eachC(func(r, v int, at operand.Mem) { t.get(last, v, at, t.acc[r][v]) })
	})
	t.Label("begun")
}

// finish adds the optional column and row biases, applies the optional ReLU, and stores the tile.
func (t *tile) finish() {
	p := t.GP64()
	t.MOVQ(t.frameSlot("colBias"), p)
	t.TESTQ(p, p)
	t.JEQ(operand.LabelRef("noColBias"))
	t.parts("colBias", func(last *mask) {
		for v := range t.vecs {
			bias := t.bv[v%len(t.bv)]
			t.get(last, v, operand.Mem{Base: p, Disp: v * t.bytes()}, bias)
			for r := range t.rows {
				t.VADDPS(bias, t.acc[r][v], t.acc[r][v])
			}
		}
	})
	t.advance("colBias")
	t.Label("noColBias")
	t.rowBias()
	t.rectify(t.av[0])
	t.parts("store", func(last *mask) {
		t.eachC(func(r, v int, at operand.Mem) { t.put(last, v, t.acc[r][v], at) })
	})
}

// rectify applies ReLU to the accumulators if the kernel's relu argument is set. zero is a scratch register.
func (t *tile) rectify(zero reg.VecVirtual) {
	t.CMPQ(t.field("relu"), operand.Imm(0))
	t.JEQ(operand.LabelRef("rectified"))
	t.zero(t.Context, zero)
	for _, row := range t.acc {
		for _, v := range row {
			t.VMAXPS(v, zero, v)
		}
	}
	t.Label("rectified")
}

// rowBias adds each row's bias to its accumulators, if the kernel has a row bias.
func (t *tile) rowBias() {
	p := t.GP64()
	t.MOVQ(t.frameSlot("rowBias"), p)
	t.TESTQ(p, p)
	t.JEQ(operand.LabelRef("noRowBias"))
	for r, row := range t.acc {
		t.VBROADCASTSS(operand.Mem{Base: p, Disp: 4 * r}, t.av[0])
		for _, v := range row {
			t.VADDPS(t.av[0], v, v)
		}
	}
	t.advance("rowBias")
	t.Label("noRowBias")
}
