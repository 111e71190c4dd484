package main

import (
	"fmt"
	"math"
)

// value identifies an intermediate result of an elementwise kernel: a float32, a 32-bit integer or a boolean. It is the
// index of the expression that computes the result.
type value int

// kind is the type of a value.
type kind int

const (
	float kind = iota
	word
	truth
)

// expr is one operation of an elementwise kernel, which computes a value from earlier values. Expressions have no side
// effects, so they can be lowered both to scalar Go and to vector assembly.
type expr struct {
	op   string
	kind kind
	args []value
	imm  uint32 // imm depends on op: a constant's bits, a shift count, an input or scalar index, or a comparison predicate.
}

// prog describes an elementwise kernel. For each index i, the kernel computes values from element i of its inputs and
// from scalar arguments. It stores the results in element i of its outputs, or reduces them into 16 strided partial
// results.
type prog struct {
	name string
	doc  string
	// scalef enables the operation a * 2^floor(b) with a single rounding, which only AVX-512 supports.
	scalef bool
	exprs  []expr
	known  map[string]value // known deduplicates equal expressions.

	outs    []output
	reduces []reduce
	// ahead lists the operands that the kernel prefetches, as set by prefetchOnly. If it is nil, all operands are
	// prefetched.
	ahead  []string
	ofRows []value // ofRows lists the scalars that change from row to row, in a multi-row kernel.
	// upcoming is the number of bytes that the kernel prefetches per element, as set by prefetchUpcoming.
	upcoming int
}

// prefetchOnly restricts the kernel's prefetching on x86 to the given operands, at the byte distance passed in the
// scalar argument s8. By default, a kernel prefetches past the end of all operands. That is useless if the kernel's
// next call does not read the memory that follows.
func (p *prog) prefetchOnly(fields ...string) { p.ahead = append([]string{}, fields...) }

// prefetchUpcoming makes a multi-row kernel on x86 prefetch the given number of bytes per element into L2, from the
// address vectorTile.upcoming, which it advances. Kernels that work on cached data can thus take turns at loading the
// next rows from memory.
func (p *prog) prefetchUpcoming(bytes int) { p.upcoming = bytes }

// output describes one store to an output of an elementwise kernel. A paired store writes two values for each index i,
// at the positions 2i and 2i+1.
type output struct {
	place int
	v     value
	odd   value // odd is the value that a paired store writes at position 2i+1.
	pair  bool
}

// reduce describes a reduction in an elementwise kernel. A reduction keeps 16 partial results, and folds element i into
// partial result i mod 16.
type reduce struct {
	op   string // op is "add", "fma", "max" (float32 maximum) or "top" (int32 maximum).
	v, w value
}

func key(op string, k kind, imm uint32, args ...value) string {
	return fmt.Sprint(op, k, imm, args)
}

// addExpr adds an expression to the kernel and returns its value. If an equal expression already exists, it is reused.
func (p *prog) addExpr(op string, k kind, imm uint32, args ...value) value {
	name := key(op, k, imm, args...)
	if v, ok := p.known[name]; ok {
		return v
	}
	p.exprs = append(p.exprs, expr{op: op, kind: k, args: args, imm: imm})
	v := value(len(p.exprs) - 1)
	if p.known == nil {
		p.known = map[string]value{}
	}
	p.known[name] = v
	return v
}

// The following methods read inputs, scalar arguments and constants.

func (p *prog) in(i int) value     { return p.addExpr("in", float, uint32(i)) }
func (p *prog) inWord(i int) value { return p.addExpr("in", word, uint32(i)) }
func (p *prog) scalar(i int) value { return p.addExpr("scalar", float, uint32(i)) }
func (p *prog) scalarWord(i int) value {
	return p.addExpr("scalar", word, uint32(i))
}
func (p *prog) f(x float64) value   { return p.addExpr("const", float, math.Float32bits(float32(x))) }
func (p *prog) bits(x uint32) value { return p.addExpr("const", word, x) }

// into reads the current value of an output, before the kernel overwrites it.
func (p *prog) into(place int) value { return p.in(outputBase + place) }

// back stores v in one of the kernel's inputs, which updates that input in place.
func (p *prog) back(place int, v value) {
	p.outs = append(p.outs, output{place: place - inputBase, v: v})
}

// These offsets let a kernel read its outputs and write its inputs. The input index outputBase+i refers to output i,
// and the output index i-inputBase refers to input i.
const (
	outputBase = 100
	inputBase  = 100
)

// inputField returns the name of the field in the kernel's argument struct that points to input i.
func inputField(i int) string {
	if i >= outputBase {
		return outputs[i-outputBase]
	}
	return inputs[i]
}

func outputField(i int) string {
	if i < 0 {
		return inputs[i+inputBase]
	}
	return outputs[i]
}

// index returns the index of the current element.
func (p *prog) index() value { return p.addExpr("index", word, 0) }

// pair reads two adjacent elements of the given input: those at twice the current index, and at the index after that.
func (p *prog) pair(i int) (even, odd value) {
	return p.addExpr("even", float, uint32(i)), p.addExpr("odd", float, uint32(i))
}

// The following methods are float32 arithmetic. Each rounds its result once.

func (p *prog) add(a, b value) value    { return p.addExpr("add", float, 0, a, b) }
func (p *prog) sub(a, b value) value    { return p.addExpr("sub", float, 0, a, b) }
func (p *prog) mul(a, b value) value    { return p.addExpr("mul", float, 0, a, b) }
func (p *prog) div(a, b value) value    { return p.addExpr("div", float, 0, a, b) }
func (p *prog) sqrt(a value) value      { return p.addExpr("sqrt", float, 0, a) }
func (p *prog) fma(a, b, c value) value { return p.addExpr("fma", float, 0, a, b, c) }

// max returns a if a > b, and otherwise b. In particular, it returns b if either is NaN. min is analogous.
func (p *prog) max(a, b value) value { return p.addExpr("max", float, 0, a, b) }
func (p *prog) min(a, b value) value { return p.addExpr("min", float, 0, a, b) }

// The following methods are bit casts, integer operations and conversions.

func (p *prog) word(a value) value          { return p.addExpr("word", word, 0, a) }
func (p *prog) float(a value) value         { return p.addExpr("float", float, 0, a) }
func (p *prog) and(a, b value) value        { return p.addExpr("and", word, 0, a, b) }
func (p *prog) or(a, b value) value         { return p.addExpr("or", word, 0, a, b) }
func (p *prog) iadd(a, b value) value       { return p.addExpr("iadd", word, 0, a, b) }
func (p *prog) isub(a, b value) value       { return p.addExpr("isub", word, 0, a, b) }
func (p *prog) shl(a value, n uint32) value { return p.addExpr("shl", word, n, a) }
func (p *prog) shr(a value, n uint32) value { return p.addExpr("shr", word, n, a) }
func (p *prog) sar(a value, n uint32) value { return p.addExpr("sar", word, n, a) }
func (p *prog) fromInt(a value) value       { return p.addExpr("fromInt", float, 0, a) }
func (p *prog) toInt(a value) value         { return p.addExpr("toInt", word, 0, a) }

// The float32 comparisons below are false if an operand is NaN, except for notLE, which is then true.

func (p *prog) gt(a, b value) value    { return p.addExpr("cmp", truth, cmpGT, a, b) }
func (p *prog) ge(a, b value) value    { return p.addExpr("cmp", truth, cmpGE, a, b) }
func (p *prog) lt(a, b value) value    { return p.addExpr("cmp", truth, cmpLT, a, b) }
func (p *prog) eq(a, b value) value    { return p.addExpr("cmp", truth, cmpEQ, a, b) }
func (p *prog) notLE(a, b value) value { return p.addExpr("cmp", truth, cmpNLE, a, b) }
func (p *prog) ieq(a, b value) value   { return p.addExpr("ieq", truth, 0, a, b) }
func (p *prog) both(a, b value) value  { return p.addExpr("both", truth, 0, a, b) }

// These are comparison predicates of the VCMPPS instruction. They raise no exception for quiet NaNs.
const (
	cmpEQ  = 0x00
	cmpNLE = 0x16
	cmpLT  = 0x11
	cmpGE  = 0x1d
	cmpGT  = 0x1e
)

// choose returns a if t is true, otherwise b.
func (p *prog) choose(t, a, b value) value {
	return p.addExpr("choose", p.exprs[a].kind, 0, t, a, b)
}

func (p *prog) abs(a value) value { return p.float(p.and(p.word(a), p.bits(1<<31-1))) }

func (p *prog) neg(a value) value {
	return p.float(p.addExpr("xor", word, 0, p.word(a), p.bits(1<<31)))
}

// copysign returns the magnitude of a with the sign of b.
func (p *prog) copysign(a, b value) value {
	return p.float(p.or(p.and(p.word(a), p.bits(1<<31-1)), p.and(p.word(b), p.bits(1<<31))))
}

// The following methods store or reduce the kernel's results.

func (p *prog) out(place int, v value) { p.outs = append(p.outs, output{place: place, v: v}) }
func (p *prog) outPair(place int, even, odd value) {
	p.outs = append(p.outs, output{place: place, v: even, odd: odd, pair: true})
}
func (p *prog) sum(v value)           { p.reduces = append(p.reduces, reduce{op: "add", v: v}) }
func (p *prog) sumProduct(v, w value) { p.reduces = append(p.reduces, reduce{op: "fma", v: v, w: w}) }
func (p *prog) greatest(v value)      { p.reduces = append(p.reduces, reduce{op: "max", v: v}) }
func (p *prog) top(v value)           { p.reduces = append(p.reduces, reduce{op: "top", v: v}) }

// lastUse returns, for each value, the index of the last expression that reads it. Values that are stored or reduced
// get len(p.exprs), because they are live until the end.
func (p *prog) lastUse() []int {
	last := make([]int, len(p.exprs))
	for i, x := range p.exprs {
		for _, a := range x.args {
			last[a] = i
		}
	}
	keep := func(v value) { last[v] = len(p.exprs) }
	for _, o := range p.outs {
		keep(o.v)
		if o.pair {
			keep(o.odd)
		}
	}
	for _, r := range p.reduces {
		keep(r.v)
		if r.op == "fma" {
			keep(r.w)
		}
	}
	return last
}

// prune eliminates dead code. It replaces each unused expression with a constant, which generates no instructions.
func (p *prog) prune() {
	need := make([]bool, len(p.exprs))
	mark := func(v value) { need[v] = true }
	for _, o := range p.outs {
		mark(o.v)
		if o.pair {
			mark(o.odd)
		}
	}
	for _, r := range p.reduces {
		mark(r.v)
		if r.op == "fma" {
			mark(r.w)
		}
	}
	for i := len(p.exprs) - 1; i >= 0; i-- {
		if need[i] {
			for _, a := range p.exprs[i].args {
				mark(a)
			}
		}
	}
	for i := range p.exprs {
		if !need[i] && p.exprs[i].op != "even" {
			p.exprs[i] = expr{op: "const"}
		}
	}
}
