package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// A kernel whose name begins with vecRows runs over all rows of a vectorTile of package tensor. For x86 the loop over
// the rows is part of the assembly, which saves a call and a reduction in Go for each row. Elsewhere it is Go.

func (p *prog) tiled() bool { return strings.HasPrefix(p.name, "vecRows") }

// argument returns the type of the kernel's argument.
func (p *prog) argument() string {
	if p.tiled() {
		return "vectorTile"
	}
	return "vector"
}

// ofRow is scalar 0 or 1, which each row reads from vectorTile.ofRow0 or ofRow1.
func (p *prog) ofRow(i int, k kind) value {
	v := p.add1("scalar", k, uint32(i))
	p.ofRows = append(p.ofRows, v)
	return v
}

// operands lists the fields of vector that point to the inputs and outputs.
func (p *prog) operands() (fields []string) {
	for _, x := range p.exprs {
		if x.op == "in" || x.op == "even" {
			fields = append(fields, inputField(int(x.imm)))
		}
	}
	for _, o := range p.outs {
		fields = append(fields, outputField(o.place))
	}
	return slices.Compact(slices.Sorted(slices.Values(fields)))
}

// rowLoop returns a Go function that runs a kernel for one row over a tile.
func (p *prog) rowLoop(kernel string) string {
	text := "func(t *vectorTile) {\nv := t.vector\nfor i := range uintptr(t.rows) {\n"
	for _, field := range p.operands() {
		text += fmt.Sprintf("v.%s = moved(t.%[1]s, i*t.%[1]sStep)\n", field)
	}
	for _, v := range p.ofRows {
		text += fmt.Sprintf("v.s%d = bits(*at32(t.ofRow%[1]d, 4*i))\n", p.exprs[v].imm)
	}

	call := kernel + "(&v)\n"
	for _, r := range p.reduces {
		first, join := "[sums]float32{}", "tree"
		if r.op == "max" {
			first = "lowestParts()"
		}
		if r.op == "max" || r.op == "top" {
			join = "greatestPart"
		}
		call = fmt.Sprintf("v.part0 = %s\n%s*at32(t.totals, 4*i) = %s(&v.part0)\n", first, call, join)
	}
	return text + call + "v.n += t.growth\n}\n}"
}

// rows writes the kernel for a tile.
func (l *lowerer) rows() {
	row, length := l.GP64(), l.GP64()
	l.XORQ(row, row)
	l.MOVQ(l.n, length)
	ofRow := func(field string) operand.Mem {
		array := l.GP64()
		l.MOVQ(l.field(field), array)
		return operand.Mem{Base: array, Index: row, Scale: 4}
	}

	l.Label("row")
	for _, v := range l.p.ofRows {
		l.VBROADCASTSS(ofRow(fmt.Sprint("ofRow", l.p.exprs[v].imm)), l.scalars[v])
	}
	for r, reduce := range l.p.reduces {
		for _, acc := range l.acc[r] {
			l.VMOVUPS(l.k.word(map[string]uint32{"max": minusInf}[reduce.op]), acc)
		}
	}
	l.MOVQ(length, l.n)
	l.XORQ(l.i, l.i)
	l.elements()
	for r, reduce := range l.p.reduces {
		l.VMOVSS(l.join(reduce.op, l.acc[r]), ofRow("totals"))
	}

	for _, field := range l.p.operands() {
		l.ADDQ(l.field(field+"Step"), l.ptr[field])
	}
	l.ADDQ(l.field("growth"), length)
	l.INCQ(row)
	l.CMPQ(row, l.field("rows"))
	l.JLT(operand.LabelRef("row"))
}

const minusInf = 0xff800000

// join joins 16 partial results by halves.
func (l *lowerer) join(op string, acc []reg.VecVirtual) reg.Register {
	combine := map[string]func(...operand.Op){"add": l.VADDPS, "fma": l.VADDPS, "max": l.VMAXPS, "top": l.VPMAXSD}[op]
	if len(acc) > 1 {
		combine(acc[1], acc[0], acc[0])
	}
	for d := l.lanes / 2; d > 0; d /= 2 {
		combine(l.swap(l.Context, acc[0], d), acc[0], acc[0])
	}
	return acc[0].AsX()
}
