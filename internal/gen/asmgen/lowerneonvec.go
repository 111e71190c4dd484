package main

import "github.com/lockstep-ml/lockstep/internal/gen/asmgen/neon"

// neonOps maps the operations that need only one instruction to their NEON mnemonics.
var neonOps = map[string]string{
	"add": "fadd", "sub": "fsub", "mul": "fmul", "div": "fdiv", "and": "and", "or": "orr", "xor": "eor",
	"iadd": "add", "isub": "sub", "ieq": "cmeq", "both": "and", "sqrt": "fsqrt", "fromInt": "scvtf",
	"shl": "shl", "shr": "ushr", "sar": "sshr",
}

// expr emits the code of expression i for each of the interleaved vectors.
func (l *neonLowerer) expr(i value) {
	x := &l.p.exprs[i]
	switch x.op {
	case "const", "scalar", "word", "float", "odd":
		return
	}
	l.consts = map[value]neon.Vec{}
	for j := range l.many {
		switch x.op {
		case "in":
			l.vecs[j][i] = l.V()
			l.move(loads, l.vecs[j][i], 16*j, l.ptr[inputField(int(x.imm))])
		case "even":
			l.loadPair(i, j)
		case "index":
			l.vecs[j][i] = l.indices(j)
		default:
			l.vecs[j][i] = l.compute(i, x, j)
		}
		if l.last[i] == 0 { // The value is never read, so release its register at once.
			l.Free(l.vecs[j][i])
			delete(l.vecs[j], i)
		}
	}
	l.freeAll(l.consts)
}

// release frees the registers of the operands whose last use is expression i.
func (l *neonLowerer) release(i value, j int, args ...value) {
	for _, a := range args {
		a = l.root[a]
		if v, ok := l.vecs[j][a]; ok && l.last[a] == int(i) {
			l.Free(v)
			delete(l.vecs[j], a)
		}
	}
}

// take lets expression i reuse the register of its operand v for its result. That is possible if this is the last use
// of v, and if none of the other operands is the same value.
func (l *neonLowerer) take(i value, j int, v value, others ...value) (neon.Vec, bool) {
	v = l.root[v]
	r, ok := l.vecs[j][v]
	for _, o := range others {
		ok = ok && l.root[o] != v
	}
	if !ok || l.last[v] != int(i) {
		return 0, false
	}
	delete(l.vecs[j], v)
	return r, true
}

// compute emits an operation on earlier values for interleaved vector j, and returns the register with the result.
func (l *neonLowerer) compute(i value, x *expr, j int) neon.Vec {
	switch x.op {
	case "fma":
		return l.fma(i, x, j)
	case "choose":
		d, ok := l.take(i, j, x.args[0], x.args[1:]...)
		if !ok {
			d = l.V()
			l.Move(d, l.reg(x.args[0], j))
		}
		l.Three("bsl", d, l.reg(x.args[1], j), l.reg(x.args[2], j))
		l.release(i, j, x.args...)
		return d
	}
	a := l.reg(x.args[0], j)
	switch x.op {
	case "toInt":
		spare, d := l.V(), l.V()
		r := l.Rounder(l.V(), l.V())
		l.Round(r, d, a, spare)
		l.Free(spare, r.Limit, r.Least)
		l.release(i, j, x.args...)
		return d
	case "sqrt", "fromInt":
		l.release(i, j, x.args...)
		d := l.V()
		l.Two(neonOps[x.op], d, a)
		return d
	case "shl", "shr", "sar":
		l.release(i, j, x.args...)
		d := l.V()
		l.Shift(neonOps[x.op], d, a, int(x.imm))
		return d
	}
	b := l.reg(x.args[1], j)
	switch x.op {
	case "max", "min":
		d := l.V()
		if x.op == "max" {
			l.Three("fcmgt", d, a, b)
		} else {
			l.Three("fcmgt", d, b, a)
		}
		l.Three("bsl", d, a, b)
		l.release(i, j, x.args...)
		return d
	case "cmp":
		return l.compare(i, x, j, a, b)
	}
	l.release(i, j, x.args...)
	d := l.V()
	l.Three(neonOps[x.op], d, a, b)
	return d
}

func (l *neonLowerer) compare(i value, x *expr, j int, a, b neon.Vec) neon.Vec {
	l.release(i, j, x.args...)
	d := l.V()
	switch x.imm {
	case cmpEQ:
		l.Three("fcmeq", d, a, b)
	case cmpGT:
		l.Three("fcmgt", d, a, b)
	case cmpGE:
		l.Three("fcmge", d, a, b)
	case cmpLT:
		l.Three("fcmgt", d, b, a)
	case cmpNLE:
		l.Three("fcmge", d, b, a)
		l.Two("mvn", d, d)
	}
	return d
}

// fma emits a fused multiply-add. The instruction overwrites its addend, so the addend is copied first unless this is
// its last use.
func (l *neonLowerer) fma(i value, x *expr, j int) neon.Vec {
	c := x.args[2]
	d, ok := l.take(i, j, c, x.args[:2]...)
	switch {
	case ok:
	case l.p.exprs[l.root[c]].op == "const":
		d = l.V()
		l.loadConstant(c, d)
	default:
		d = l.V()
		l.Move(d, l.reg(c, j))
	}
	l.Three("fmla", d, l.reg(x.args[0], j), l.reg(x.args[1], j))
	l.release(i, j, x.args...)
	return d
}

// indices returns a register with the index of each element of interleaved vector j, counted from the start of the
// kernel's input.
func (l *neonLowerer) indices(j int) neon.Vec {
	v, first := l.V(), l.V()
	n := uint32(4 * j)
	l.I("FMOVQ %d(%v), %s", l.Constant(n, n+1, n+2, n+3), l.table, first.F())
	l.I("VDUP %v, %v.S4", l.index, v)
	l.Three("add", v, v, first)
	l.Free(first)
	return v
}

// loadPair loads two vectors of an input, and deinterleaves them into a vector of the even elements and a vector of the
// odd elements.
func (l *neonLowerer) loadPair(i value, j int) {
	from, x, y := l.ptr[inputField(int(l.p.exprs[i].imm))], l.V(), l.V()
	l.move(loads, x, 32*j, from)
	l.move(loads, y, 32*j+16, from)
	even, odd := x, y
	if !l.single {
		even, odd = l.V(), l.V()
		l.Three("uzp1", even, x, y)
		l.Three("uzp2", odd, x, y)
		l.Free(x, y)
	}
	l.vecs[j][i] = even
	if o, ok := l.p.known[key("odd", float, l.p.exprs[i].imm)]; ok && l.last[o] > 0 {
		l.vecs[j][o] = odd
	} else {
		l.Free(odd)
	}
}
