// Package neon writes the arm64 kernels of pkg/tensor for Go's assembler.
//
//	asm.go     text, registers and constants
//	encode.go  vector instructions, also those that Go's assembler lacks
//	part.go    vectors of which only some elements exist
//	tile.go    matrix products; lane.go, held.go and narrow.go those of other shapes
//	direct.go  convolutions; weight.go the gradients of their filters
//	block.go   Winograd transforms and depthwise convolutions, on channel blocks
//	int8.go    rotation and quantization for int8 products; int8tile.go and mixedtile.go the products
//	pack.go    copies into panels
//	sums.go    sums in float64 and of columns; philox.go random words
//	bitpack.go the kernels of internal/numerics/bitpack
//
// A register holds four float32. Package tensor is told that vectors have eight, as those of
// AVX2, and every vector of a kernel is a pair of registers here: panels, tiles and copies are
// then the same as on other machines.
package neon

import (
	"fmt"
	"strings"
)

// Reg is a general register. R18 belongs to the system, R27 to the assembler and R28 to Go.
type Reg int

// Vec is a vector register.
type Vec int

func (r Reg) String() string { return fmt.Sprintf("R%d", int(r)) }
func (v Vec) String() string { return fmt.Sprintf("V%d", int(v)) }

// F returns the name of the register in loads and stores.
func (v Vec) F() string { return fmt.Sprintf("F%d", int(v)) }

// S returns the name of one of the four words.
func (v Vec) S(i int) string { return fmt.Sprintf("V%d.S[%d]", int(v), i) }

// Layout holds the offset of each field of a struct, in bytes.
type Layout map[string]int

// Asm collects the functions of one file. Registers are taken and given back by hand.
type Asm struct {
	// Package is the name of the Go package, by default tensor.
	Package string

	name   string // of the file, in the names of its constants
	text   strings.Builder
	stubs  strings.Builder
	table  []uint32
	places map[string]int // of constants

	fields Layout // of the argument
	arg    Reg
	regs   []Reg
	vecs   []Vec
	labels int
}

// New returns an empty file. Its name tells its constants from those of others.
func New(name string) *Asm { return &Asm{Package: "tensor", name: name, places: map[string]int{}} }

// Func begins func name(p *kind), where the fields of the struct kind are known. It frees all
// registers but the one that holds p.
func (a *Asm) Func(name, kind string, fields Layout, frame int) {
	fmt.Fprintf(&a.stubs, "\n//go:noescape\nfunc %s(p *%s)\n", name, kind)
	fmt.Fprintf(&a.text, "\n// func %s(p *%s)\nTEXT ·%[1]s(SB), NOSPLIT, $%[3]d-8\n", name, kind, frame)
	a.fields, a.regs, a.vecs = fields, nil, nil
	for r := Reg(26); r >= 0; r-- {
		if r != 18 {
			a.regs = append(a.regs, r)
		}
	}
	for v := Vec(31); v >= 0; v-- {
		a.vecs = append(a.vecs, v)
	}
	a.arg = a.R()
	a.I("MOVD p+0(FP), %v", a.arg)
}

// R takes a general register.
func (a *Asm) R() Reg {
	r := a.regs[len(a.regs)-1]
	a.regs = a.regs[:len(a.regs)-1]
	return r
}

// Rs takes n general registers.
func (a *Asm) Rs(n int) []Reg {
	all := make([]Reg, n)
	for i := range all {
		all[i] = a.R()
	}
	return all
}

// V takes a vector register.
func (a *Asm) V() Vec {
	v := a.vecs[len(a.vecs)-1]
	a.vecs = a.vecs[:len(a.vecs)-1]
	return v
}

// Vs takes n vector registers.
func (a *Asm) Vs(n int) []Vec {
	all := make([]Vec, n)
	for i := range all {
		all[i] = a.V()
	}
	return all
}

// Left returns the number of free vector registers.
func (a *Asm) Left() int { return len(a.vecs) }

// Free gives registers back.
func (a *Asm) Free(vs ...Vec) { a.vecs = append(a.vecs, vs...) }

// FreeR gives general registers back.
func (a *Asm) FreeR(rs ...Reg) { a.regs = append(a.regs, rs...) }

// I writes an instruction of Go's assembler.
func (a *Asm) I(format string, args ...any) { fmt.Fprintf(&a.text, "\t"+format+"\n", args...) }

// Label writes a label of the function.
func (a *Asm) Label(name string) { fmt.Fprintf(&a.text, "\n%s:\n", name) }

// NewLabel returns a name that no other label has.
func (a *Asm) NewLabel(name string) string {
	a.labels++
	return fmt.Sprintf("%s%d", name, a.labels)
}

// Field returns a field of the argument as an operand.
func (a *Asm) Field(name string) string {
	at, ok := a.fields[name]
	if !ok {
		panic("the argument has no field " + name)
	}
	return fmt.Sprintf("%d(%v)", at, a.arg)
}

// Offset returns where a field begins.
func (a *Asm) Offset(name string) int { return a.fields[name] }

// Arg returns the register that points at the argument.
func (a *Asm) Arg() Reg { return a.arg }

// Load takes a register and loads a field into it.
func (a *Asm) Load(name string) Reg {
	r := a.R()
	a.I("MOVD %s, %v", a.Field(name), r)
	return r
}

// AddField adds a field to a register.
func (a *Asm) AddField(name string, to Reg) {
	r := a.Load(name)
	a.I("ADD %v, %v", r, to)
	a.FreeR(r)
}

// Constant returns the place of words in the file's table, which has them once.
func (a *Asm) Constant(words ...uint32) int {
	key := fmt.Sprint(words)
	at, ok := a.places[key]
	if !ok {
		at = 4 * len(a.table)
		a.places[key] = at
		a.table = append(a.table, words...)
	}
	return at
}

// Constants takes a register and points it at the file's table.
func (a *Asm) Constants() Reg {
	r := a.R()
	a.I("MOVD $constants_%s<>(SB), %v", a.name, r)
	return r
}

// Go adds to the Go declarations.
func (a *Asm) Go(text string) { a.stubs.WriteString(text) }

const header = "// Code generated by asmgen. DO NOT EDIT.\n\n//go:build !purego\n\n"

// Text returns the assembly.
func (a *Asm) Text() string {
	text := header + "#include \"textflag.h\"\n" + a.text.String()
	if len(a.table) == 0 {
		return text
	}
	var data strings.Builder
	for i := 0; i < len(a.table); i += 2 {
		word := uint64(a.table[i])
		if i+1 < len(a.table) {
			word |= uint64(a.table[i+1]) << 32
		}
		fmt.Fprintf(&data, "DATA constants_%s<>+%d(SB)/8, $%#016x\n", a.name, 4*i, word)
	}
	return fmt.Sprintf("%s\n%sGLOBL constants_%s<>(SB), RODATA|NOPTR, $%d\n", text, data.String(), a.name, (len(a.table)+1)/2*8)
}

// Stubs returns the Go declarations.
func (a *Asm) Stubs() string { return header + "package " + a.Package + "\n" + a.stubs.String() }
