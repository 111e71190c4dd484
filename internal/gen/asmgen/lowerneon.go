package main

import (
	"fmt"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/gen/asmgen/neon"
)

// neonLowerer translates an elementwise kernel from expressions to NEON assembly. The kernel gets three loops, which
// differ only in how much they load and store. The first interleaves several vectors, to hide the latency of long
// expressions. The second handles one vector at a time, and the third handles single elements.
type neonLowerer struct {
	*neon.Asm
	p    *prog
	root []value // root maps each bit cast to the original value, whose register it shares.
	last []int   // last maps each value that is not a bit cast to the index of the last expression that reads it.

	n, index, part, table neon.Reg
	ptr                   map[string]neon.Reg
	pairs                 map[string]bool // pairs marks the operands that are accessed at indexes 2i and 2i+1.
	scalars               map[value]neon.Vec
	acc                   [][]neon.Vec // acc holds the 16 partial results of each reduction.

	// These fields describe the loop body that is being emitted.
	many   int                  // many is the number of interleaved vectors.
	single bool                 // single is true if the body processes one element instead of vectors.
	vecs   []map[value]neon.Vec // vecs maps values to registers, for each interleaved vector.
	consts map[value]neon.Vec   // consts holds the constants loaded for the current expression.
}

func (l *neonLowerer) write(f layout) {
	l.Func(l.p.name+"_neon", "vector", neon.Layout(f), 0)
	l.aliases()
	l.begin()
	many := l.interleaveFactor()
	wide := 4 * many
	if len(l.p.reduces) > 0 {
		wide = 16
	}
	l.I("SUBS $%d, %v", wide, l.n)
	l.I("BLT few")
	l.moveSums("FMOVQ %[2]d(%[3]v), %[1]s")
	l.Label("abreast")
	for first := 0; first < wide/4; first += many {
		l.block(many, first, false)
	}
	l.I("SUBS $%d, %v", wide, l.n)
	l.I("BGE abreast")
	l.moveSums("FMOVQ %s, %d(%v)")
	for _, acc := range l.acc {
		l.Free(acc...)
	}
	l.acc = nil
	l.Label("few")
	l.I("ADD $%d, %v", wide, l.n)
	l.I("SUBS $4, %v", l.n)
	l.I("BLT rest")
	l.Label("four")
	l.block(1, 0, false)
	l.I("SUBS $4, %v", l.n)
	l.I("BGE four")
	l.Label("rest")
	l.I("ADDS $4, %v", l.n)
	l.I("BEQ done")
	l.Label("one")
	l.block(1, 0, true)
	l.I("SUBS $1, %v", l.n)
	l.I("BNE one")
	l.Label("done")
	l.I("RET")
}

// aliases resolves bit casts to their original values, so that they can share a register. It also finds the last use of
// each original value.
func (l *neonLowerer) aliases() {
	l.root, l.last = make([]value, len(l.p.exprs)), make([]int, len(l.p.exprs))
	for i, x := range l.p.exprs {
		l.root[i] = value(i)
		if x.op == "word" || x.op == "float" {
			l.root[i] = l.root[x.args[0]]
			continue
		}
		for _, a := range x.args {
			l.last[l.root[a]] = i
		}
	}
	for v, at := range l.p.lastUse() {
		if at == len(l.p.exprs) {
			l.last[l.root[v]] = at
		}
	}
}

// begin loads the pointers and scalars that stay in registers for the whole kernel, and allocates the accumulators.
func (l *neonLowerer) begin() {
	l.ptr, l.pairs, l.scalars, l.acc = map[string]neon.Reg{}, map[string]bool{}, map[value]neon.Vec{}, nil
	l.n, l.index, l.table = l.Load("n"), l.R(), l.Constants()
	l.I("MOVD $0, %v", l.index)
	pointer := func(name string, pair bool) {
		if _, ok := l.ptr[name]; !ok {
			l.ptr[name] = l.Load(name)
		}
		l.pairs[name] = pair
	}
	for i, x := range l.p.exprs {
		switch x.op {
		case "in", "even":
			pointer(inputField(int(x.imm)), x.op == "even")
		case "scalar":
			l.scalars[value(i)] = l.V()
			l.Spread(l.Field(fmt.Sprintf("s%d", x.imm)), l.scalars[value(i)])
		}
	}
	for _, o := range l.p.outs {
		pointer(outputField(o.place), o.pair)
	}
	if len(l.p.reduces) > 0 {
		l.part = l.R()
		l.I("ADD $%d, %v, %v", l.Offset("part0"), l.Arg(), l.part)
		for range l.p.reduces {
			l.acc = append(l.acc, l.Vs(4))
		}
	}
}

// moveSums loads or stores the partial results of all reductions, using the given instruction format.
func (l *neonLowerer) moveSums(format string) {
	for r, acc := range l.acc {
		for i, v := range acc {
			l.I(format, v.F(), 64*r+16*i, l.part)
		}
	}
}

// interleaveFactor returns the number of vectors that the main loop can interleave without running out of registers: 1,
// 2 or 4.
func (l *neonLowerer) interleaveFactor() int {
	most := 1
	for i := range l.p.exprs {
		alive := 0
		for j, x := range l.p.exprs[:i+1] {
			if l.last[j] >= i && l.root[j] == value(j) && x.op != "const" && x.op != "scalar" {
				alive++
			}
		}
		most = max(most, alive)
	}
	const temporary = 4
	many := 4
	for many > 1 && many*most+temporary > l.Left() {
		many /= 2
	}
	return many
}

// block emits a loop body that processes the given number of interleaved vectors, or one element if single is set.
func (l *neonLowerer) block(many, first int, single bool) {
	l.many, l.single, l.vecs = many, single, make([]map[value]neon.Vec, many)
	for j := range l.vecs {
		l.vecs[j] = map[value]neon.Vec{}
	}
	for i := range l.p.exprs {
		l.expr(value(i))
	}
	l.consts = map[value]neon.Vec{}
	for j := range many {
		for _, o := range l.p.outs {
			l.store(o, j)
		}
		for r := range l.p.reduces {
			l.reduce(r, first+j, j)
		}
		l.freeAll(l.vecs[j])
	}
	l.freeAll(l.consts)
	l.advance()
}

// advance moves the pointers and the element index past the current loop body.
func (l *neonLowerer) advance() {
	n := 4 * l.many
	if l.single {
		n = 1
	}
	for _, name := range slices.Concat(inputs, outputs) {
		if p, ok := l.ptr[name]; ok {
			l.I("ADD $%d, %v", 4*n*map[bool]int{false: 1, true: 2}[l.pairs[name]], p)
		}
	}
	l.I("ADD $%d, %v", n, l.index)
	if len(l.p.reduces) > 0 && l.acc == nil {
		l.I("ADD $%d, %v", 4*n, l.part)
	}
}

// move emits a load or store of a whole vector, or of one element in the single-element loop.
func (l *neonLowerer) move(format string, v neon.Vec, at int, base neon.Reg) {
	if l.single {
		l.I("FMOVS "+format, v.F(), at/4, base) // at is an offset between 16-byte vectors, so scale it to 4-byte elements.
	} else {
		l.I("FMOVQ "+format, v.F(), at, base)
	}
}

const (
	loads  = "%[2]d(%[3]v), %[1]s"
	stores = "%s, %d(%v)"
)

func (l *neonLowerer) store(o output, j int) {
	to := l.ptr[outputField(o.place)]
	if !o.pair {
		l.move(stores, l.reg(o.v, j), 16*j, to)
		return
	}
	even, odd := l.reg(o.v, j), l.reg(o.odd, j)
	if l.single {
		l.move(stores, even, 0, to)
		l.move(stores, odd, 16, to)
		return
	}
	v := l.V()
	for i, op := range []string{"zip1", "zip2"} {
		l.Three(op, v, even, odd)
		l.move(stores, v, 32*j+16*i, to)
	}
	l.Free(v)
}

// reduce folds the j-th of the loop's interleaved vectors into the partial results of reduction r. The main loop keeps
// the partial results in registers, and the tail loops keep them in memory.
func (l *neonLowerer) reduce(r, place, j int) {
	var acc neon.Vec
	if l.acc != nil {
		acc = l.acc[r][place]
	} else {
		acc = l.V()
		l.I(map[bool]string{false: "FMOVQ ", true: "FMOVS "}[l.single]+loads, acc.F(), 64*r, l.part)
	}
	red := l.p.reduces[r]
	v := l.reg(red.v, j)
	switch red.op {
	case "add":
		l.Three("fadd", acc, acc, v)
	case "fma":
		l.Three("fmla", acc, v, l.reg(red.w, j))
	case "max":
		greater := l.V()
		l.Three("fcmgt", greater, v, acc)
		l.Three("bit", acc, v, greater)
		l.Free(greater)
	case "top":
		l.Three("smax", acc, acc, v)
	}
	if l.acc == nil {
		l.I(map[bool]string{false: "FMOVQ ", true: "FMOVS "}[l.single]+stores, acc.F(), 64*r, l.part)
		l.Free(acc)
	}
}

// reg returns the register that holds the value v for interleaved vector j. The caller must not modify the register.
func (l *neonLowerer) reg(v value, j int) neon.Vec {
	v = l.root[v]
	if r, ok := l.scalars[v]; ok {
		return r
	}
	if l.p.exprs[v].op != "const" {
		r, ok := l.vecs[j][v]
		if !ok {
			panic(fmt.Sprintf("%s: value %d is gone", l.p.name, v))
		}
		return r
	}
	r, ok := l.consts[v]
	if !ok {
		r = l.V()
		l.loadConstant(v, r)
		l.consts[v] = r
	}
	return r
}

func (l *neonLowerer) loadConstant(v value, to neon.Vec) {
	w := l.p.exprs[l.root[v]].imm
	l.I("FMOVQ %d(%v), %s", l.Constant(w, w, w, w), l.table, to.F())
}

// freeAll releases the given registers in sorted order, so that the generated code is deterministic.
func (l *neonLowerer) freeAll(vecs map[value]neon.Vec) {
	for _, v := range slices.Sorted(maps.Keys(vecs)) {
		l.Free(vecs[v])
	}
}
