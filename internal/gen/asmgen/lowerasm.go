package main

import (
	"fmt"
	"slices"

	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// lowerer translates an elementwise kernel from expressions to AVX2 or AVX-512 assembly.
type lowerer struct {
	*build.Context
	isa
	k    *constants
	p    *prog
	last []int

	arg     reg.GPVirtual
	f       layout
	n, i    reg.GPVirtual // n counts the remaining elements, and i is the current byte offset.
	next    reg.GPVirtual // next holds vectorTile.upcoming, if the kernel prefetches from there.
	ptr     map[string]reg.GPVirtual
	scalars map[value]reg.VecVirtual
	acc     [][]reg.VecVirtual // acc holds the partial results of each reduction, in one register or two.

	// The loop body interleaves the computation of several vectors. These fields belong to the vector whose code is
	// being emitted.
	at     int // at is that vector's byte offset from the loop's position, i.
	vecs   map[value]reg.VecVirtual
	truths map[value]mask
}

func (l *lowerer) field(name string) operand.Mem {
	at, ok := l.f[name]
	if !ok {
		panic("vector has no field " + name)
	}
	return operand.Mem{Base: l.arg, Disp: at}
}

// halves returns the number of vectors per loop iteration. It is 2 for reductions with AVX2, whose 16 partial results
// need two registers, and 1 otherwise.
func (l *lowerer) halves() int {
	if len(l.p.reduces) > 0 && !l.wide() {
		return 2
	}
	return 1
}

func (l *lowerer) write() {
	l.last = l.p.lastUse()
	l.arg = function(l.Context, l.p.name+"_"+l.name, l.p.argument())
	l.begin()
	if l.p.tiled() {
		l.rows()
	} else {
		l.eachPart(func(acc reg.VecVirtual, part operand.Mem) { l.VMOVUPS(part, acc) })
		l.elements()
		l.eachPart(func(acc reg.VecVirtual, part operand.Mem) { l.VMOVUPS(acc, part) })
	}
	if l.p.upcoming > 0 {
		l.MOVQ(l.next, l.field("upcoming"))
	}
	l.VZEROUPPER()
	l.RET()
}

// elements writes the loops over all elements: an unrolled loop, a simple loop, and a masked tail.
func (l *lowerer) elements() {
	step := uint64(l.halves() * l.lanes)
	if many := l.interleaveFactor(); many > 1 {
		all := operand.Imm(uint64(many * l.lanes))
		l.SUBQ(all, l.n)
		l.JLT(operand.LabelRef("few"))
		l.Label("abreast")
		l.bodies(many, 0, nil)
		l.SUBQ(all, l.n)
		l.JGE(operand.LabelRef("abreast"))
		l.Label("few")
		l.ADDQ(all, l.n)
	}
	l.SUBQ(operand.Imm(step), l.n)
	l.JLT(operand.LabelRef("rest"))
	l.Label("loop")
	for h := range l.halves() {
		l.bodies(1, h, nil)
	}
	l.SUBQ(operand.Imm(step), l.n)
	l.JGE(operand.LabelRef("loop"))
	l.Label("rest")
	l.ADDQ(operand.Imm(step), l.n)
	l.JEQ(operand.LabelRef("done"))
	masks := l.GP64()
	l.MOVQ(l.field("masks"), masks)
	for h := range l.halves() {
		l.bodies(1, h, l.partMasks(masks, h))
	}
	l.Label("done")
}

// eachPart calls f for each register of partial reduction results, together with its address in the kernel's argument
// struct.
func (l *lowerer) eachPart(f func(acc reg.VecVirtual, part operand.Mem)) {
	for r := range l.p.reduces {
		for h, acc := range l.acc[r] {
			f(acc, l.field("part0").Offset(64*r+h*l.bytes()))
		}
	}
}

// partMasks loads the masks for the tail of the loop. The first mask selects the remaining elements. If the kernel
// reads or writes pairs of elements, two more masks cover the two vectors that hold the pairs.
func (l *lowerer) partMasks(masks reg.GPVirtual, half int) []mask {
	at := func(first uint64, times uint64) mask {
		n := l.GP64()
		l.MOVQ(l.n, n)
		if times == 2 {
			l.ADDQ(n, n)
		}
		if first > 0 {
			zero := l.GP64()
			l.XORQ(zero, zero)
			l.SUBQ(operand.Imm(first), n)
			l.CMOVQLT(zero, n)
		}
		if first == 0 && int(times)*l.halves() > 1 {
			most := l.GP64()
			l.MOVQ(operand.U32(uint32(l.lanes)), most)
			l.CMPQ(n, most)
			l.CMOVQGT(most, n)
		}
		l.MOVQ(operand.Mem{Base: masks, Index: n, Scale: 8}, n)
		return l.loadMask(l.Context, operand.Mem{Base: n})
	}
	m := []mask{at(uint64(half*l.lanes), 1)}
	if l.p.hasPairs() {
		m = append(m, at(0, 2), at(uint64(l.lanes), 2))
	}
	return m
}

func (p *prog) hasPairs() bool {
	return slices.ContainsFunc(slices.Concat(inputs, outputs), p.holdsPairs)
}

// holdsPairs reports whether the kernel accesses the given operand in pairs, that is, at indexes 2i and 2i+1 for each
// i.
func (p *prog) holdsPairs(field string) bool {
	return slices.ContainsFunc(p.exprs, func(x expr) bool { return x.op == "even" && inputField(int(x.imm)) == field }) ||
		slices.ContainsFunc(p.outs, func(o output) bool { return o.pair && outputField(o.place) == field })
}

// begin loads the pointers and scalars that stay in registers for the whole kernel, and allocates the accumulators.
func (l *lowerer) begin() {
	l.n, l.i = l.GP64(), l.GP64()
	l.MOVQ(l.field("n"), l.n)
	l.XORQ(l.i, l.i)
	if l.p.upcoming > 0 {
		l.next = l.GP64()
		l.MOVQ(l.field("upcoming"), l.next)
	}
	l.ptr, l.scalars = map[string]reg.GPVirtual{}, map[value]reg.VecVirtual{}
	for _, name := range l.p.operands() {
		l.ptr[name] = l.GP64()
		l.MOVQ(l.field(name), l.ptr[name])
	}
	for i, x := range l.p.exprs {
		if x.op == "scalar" {
			v := l.vec(l.Context)
			l.VBROADCASTSS(l.field(fmt.Sprintf("s%d", x.imm)), v)
			l.scalars[value(i)] = v
		}
	}
	l.acc = make([][]reg.VecVirtual, len(l.p.reduces))
	for r := range l.acc {
		for range l.halves() {
			l.acc[r] = append(l.acc[r], l.vec(l.Context))
		}
	}
}

// interleaveFactor returns the number of vectors whose computations the loop body interleaves. A long expression is a
// chain of dependent instructions, and the CPU does not look far enough ahead to overlap it with the next vector. The
// result is 1 or a multiple of l.halves().
func (l *lowerer) interleaveFactor() int {
	if len(l.p.exprs) < 16 || l.p.hasPairs() {
		return 1
	}
	values, truths := l.p.maxAlive(l.wide())
	if truths > 1 { // Interleaving would need too many mask registers.
		return 1
	}
	const temporary = 2
	// AVX2 has 16 vector registers, and AVX-512 has 32.
	free := 2*l.lanes - temporary - len(l.scalars) - l.halves()*len(l.p.reduces)
	return max(min(free/values, 4)/l.halves()*l.halves(), 1)
}

// maxAlive returns the maximum numbers of vector values and of boolean masks that are live at the same time.
//
// With AVX2, masks count as vector values, and a result may reuse the register of an operand that dies there. With
// AVX-512, that reuse is not assumed, because avo cannot allocate so tightly for four interleaved vectors.
func (p *prog) maxAlive(wide bool) (values, truths int) {
	last := p.lastUse()
	for i := range p.exprs {
		v, t := 0, 0
		for j, x := range p.exprs[:i+1] {
			switch {
			case last[j] < i || last[j] == i && !wide || x.op == "const" || x.op == "scalar":
			case x.kind == truth && wide:
				t++
			default:
				v++
			}
		}
		values, truths = max(values, v), max(truths, t)
	}
	return values, truths
}

// bodies emits the loop body for the given number of interleaved vectors. m holds the masks for the loop's tail, and is
// nil for full vectors.
func (l *lowerer) bodies(many, half int, m []mask) {
	vecs, truths := make([]map[value]reg.VecVirtual, many), make([]map[value]mask, many)
	each := func(f func()) {
		for i := range many {
			l.at, l.vecs, l.truths = i*l.bytes(), vecs[i], truths[i]
			f()
		}
	}
	for i := range many {
		vecs[i], truths[i] = map[value]reg.VecVirtual{}, map[value]mask{}
	}
	if half == 0 {
		l.prefetch(many * l.bytes())
		l.prefetchUpcoming(max(many, l.halves()) * l.lanes * l.p.upcoming)
	}
	for i := range l.p.exprs {
		each(func() { l.expr(value(i), m) })
	}
	each(func() {
		for _, o := range l.p.outs {
			l.store(o, m)
		}
		for r := range l.p.reduces {
			l.reduce(&l.p.reduces[r], l.acc[r][(half+l.at/l.bytes())%l.halves()], m)
		}
	})
	l.ADDQ(operand.U32(uint32(many*l.bytes())), l.i)
}

func (l *lowerer) store(o output, m []mask) {
	to := operand.Mem{Base: l.ptr[outputField(o.place)], Index: l.i, Scale: 1, Disp: l.at}
	switch {
	case o.pair:
		l.storePair(l.reg(o.v), l.reg(o.odd), l.doubled(outputField(o.place)), m)
	case m != nil:
		l.storePart(l.Context, m[0], l.reg(o.v), to)
	default:
		l.VMOVUPS(l.reg(o.v), to)
	}
}

func (l *lowerer) reduce(r *reduce, acc reg.VecVirtual, m []mask) {
	to := acc
	if m != nil {
		to = l.vec(l.Context)
		l.VMOVUPS(acc, to)
	}
	switch r.op {
	case "add":
		l.VADDPS(l.op(r.v), to, to)
	case "fma":
		l.VFMADD231PS(l.op(r.v), l.reg(r.w), to)
	case "max":
		// The operand order matches max32(v, acc), which returns v only if v is greater.
		l.VMAXPS(to, l.reg(r.v), to)
	case "top":
		l.VPMAXSD(l.op(r.v), to, to)
	}
	if m != nil {
		l.blend(m[0], to, acc, acc)
	}
}

// doubled returns the address of element 2i in an operand that is accessed in pairs, where i is the current index.
func (l *lowerer) doubled(name string) operand.Mem {
	return operand.Mem{Base: l.ptr[name], Index: l.i, Scale: 2}
}

// op returns a value as an instruction operand: a memory address for a constant, and a register otherwise.
func (l *lowerer) op(v value) operand.Op {
	if x := l.p.exprs[v]; x.op == "const" {
		return l.k.word(x.imm)
	}
	return l.reg(v)
}

// reg returns a register that holds the value v. The caller must not modify the register.
func (l *lowerer) reg(v value) reg.VecVirtual {
	if r, ok := l.scalars[v]; ok {
		return r
	}
	if r, ok := l.vecs[v]; ok {
		return r
	}
	r := l.vec(l.Context)
	l.VMOVUPS(l.k.word(l.p.exprs[v].imm), r)
	return r
}

// isConst reports whether a value is a constant.
func (l *lowerer) isConst(v value) bool { return l.p.exprs[v].op == "const" }

// dies reports whether expression i is the last one to read v, so that it may overwrite v's register.
func (l *lowerer) dies(v, i value) bool {
	_, fixed := l.scalars[v]
	return !fixed && !l.isConst(v) && l.last[v] == int(i)
}
