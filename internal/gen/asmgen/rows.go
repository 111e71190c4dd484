package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// An elementwise kernel whose name begins with vecRows processes several rows per call, as described by
// tensor.vectorTile. On x86, the loop over the rows is part of the assembly, which saves a call and a reduction in Go
// for each row. On other architectures, the loop is generated in Go.

func (p *prog) tiled() bool { return strings.HasPrefix(p.name, "vecRows") }

// argument returns the type of the kernel's argument.
func (p *prog) argument() string {
	if p.tiled() {
		return "vectorTile"
	}
	return "vector"
}

// ofRow returns scalar argument i of a multi-row kernel, where i is 0 or 1. Each row reads its own value from the array
// vectorTile.ofRow0 or vectorTile.ofRow1.
func (p *prog) ofRow(i int, k kind) value {
	v := p.addExpr("scalar", k, uint32(i))
	p.ofRows = append(p.ofRows, v)
	return v
}

// operands returns the sorted names of the argument fields that point to the kernel's inputs and outputs.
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

// stepField returns the name of the argument field that holds the distance between the rows of an operand. The outputs
// p and q share one distance.
func stepField(operand string) string {
	if operand == "q" {
		return "pStep"
	}
	return operand + "Step"
}

// rowLoop returns the source of a Go function that calls a single-row kernel for each row of a vectorTile.
func (p *prog) rowLoop(kernel string) string {
	text := "func(t *vectorTile) {\nv := t.vector\nfor i := range uintptr(t.rows) {\n"
	for _, field := range p.operands() {
		text += fmt.Sprintf("v.%s = moved(t.%[1]s, i*t.%s)\n", field, stepField(field))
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

// rows writes the assembly loop that applies the kernel to each row of a vectorTile.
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
		l.ADDQ(l.field(stepField(field)), l.ptr[field])
	}
	l.ADDQ(l.field("growth"), length)
	l.INCQ(row)
	l.CMPQ(row, l.field("rows"))
	l.JLT(operand.LabelRef("row"))
}

const minusInf = 0xff800000

// join reduces the 16 partial results in acc to one, by repeatedly combining the upper half with the lower half.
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
