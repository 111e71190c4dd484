// Package neon generates the arm64 kernels of pkg/tensor, in the syntax of Go's assembler. The package comment of
// asmgen defines the terms that are used here.
//
//	asm.go      the output text, register allocation and constants
//	encode.go   vector instructions, including those that Go's assembler lacks
//	part.go     loads and stores of partial vectors
//	tile.go     matrix products; lane.go, held.go and narrow.go have the specialized versions
//	direct.go   convolutions; weight.go has their weight gradients
//	block.go    Winograd transforms and depthwise convolutions, on blocks of 16 channels
//	int8.go     rotation and quantization for int8 products; int8tile.go and mixedtile.go multiply
//	pack.go     copies that pack matrices into panels
//	sums.go     sums in float64, and column sums
//	philox.go   Philox random numbers
//	bitpack.go  the kernels of internal/numerics/bitpack
//
// A NEON register holds four float32 values. Package tensor, however, uses a vector width of eight, as for AVX2, so
// each of its vectors is a pair of registers here. This keeps panels, tiles and packed copies the same as on other
// machines.
package neon

import (
	"fmt"
	"strings"
)

// Reg is a general-purpose register. R18 is reserved for the operating system, R27 for the assembler, and R28 for the
// Go runtime.
type Reg int

// Vec is a vector register.
type Vec int

func (r Reg) String() string { return fmt.Sprintf("R%d", int(r)) }
func (v Vec) String() string { return fmt.Sprintf("V%d", int(v)) }

// F returns the name of the register in loads and stores.
func (v Vec) F() string { return fmt.Sprintf("F%d", int(v)) }

// S returns the name of the register's 32-bit element i.
func (v Vec) S(i int) string { return fmt.Sprintf("V%d.S[%d]", int(v), i) }

// Layout holds the offset of each field of a struct, in bytes.
type Layout map[string]int

// Asm collects the functions of one assembly file. Callers allocate and free registers explicitly.
type Asm struct {
	// Package is the name of the Go package, by default tensor.
	Package string

	name   string // name makes the symbol of the file's constant table unique.
	text   strings.Builder
	stubs  strings.Builder
	table  []uint32
	places map[string]int // places holds the byte offset of each constant in table.

	fields Layout // fields is the layout of the current function's argument struct.
	arg    Reg
	regs   []Reg
	vecs   []Vec
	labels int
}

// New returns an empty assembly file. The name must be unique, because it becomes part of the symbol for the file's
// constants.
func New(name string) *Asm { return &Asm{Package: "tensor", name: name, places: map[string]int{}} }

// Func starts a new function, which takes a pointer to an argument struct. It is given the names of the function and of
// the struct type, the struct's layout, and the size of the stack frame in bytes. All registers become free, except for
// the one that holds the pointer.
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

// R allocates a general-purpose register.
func (a *Asm) R() Reg {
	r := a.regs[len(a.regs)-1]
	a.regs = a.regs[:len(a.regs)-1]
	return r
}

// Rs allocates n general-purpose registers.
func (a *Asm) Rs(n int) []Reg {
	all := make([]Reg, n)
	for i := range all {
		all[i] = a.R()
	}
	return all
}

// V allocates a vector register.
func (a *Asm) V() Vec {
	v := a.vecs[len(a.vecs)-1]
	a.vecs = a.vecs[:len(a.vecs)-1]
	return v
}

// Vs allocates n vector registers.
func (a *Asm) Vs(n int) []Vec {
	all := make([]Vec, n)
	for i := range all {
		all[i] = a.V()
	}
	return all
}

// Left returns the number of free vector registers.
func (a *Asm) Left() int { return len(a.vecs) }

// Free releases vector registers.
func (a *Asm) Free(vs ...Vec) { a.vecs = append(a.vecs, vs...) }

// FreeR releases general-purpose registers.
func (a *Asm) FreeR(rs ...Reg) { a.regs = append(a.regs, rs...) }

// I emits one instruction, in the syntax of Go's assembler.
func (a *Asm) I(format string, args ...any) { fmt.Fprintf(&a.text, "\t"+format+"\n", args...) }

// Label emits a label in the current function.
func (a *Asm) Label(name string) { fmt.Fprintf(&a.text, "\n%s:\n", name) }

// NewLabel returns a unique label name that starts with name.
func (a *Asm) NewLabel(name string) string {
	a.labels++
	return fmt.Sprintf("%s%d", name, a.labels)
}

// Field returns the memory operand for a field of the function's argument struct.
func (a *Asm) Field(name string) string {
	at, ok := a.fields[name]
	if !ok {
		panic("the argument has no field " + name)
	}
	return fmt.Sprintf("%d(%v)", at, a.arg)
}

// Offset returns the byte offset of a field in the function's argument struct.
func (a *Asm) Offset(name string) int { return a.fields[name] }

// Arg returns the register that points to the function's argument struct.
func (a *Asm) Arg() Reg { return a.arg }

// Load loads a field of the function's argument struct into a newly allocated register.
func (a *Asm) Load(name string) Reg {
	r := a.R()
	a.I("MOVD %s, %v", a.Field(name), r)
	return r
}

// AddField adds a field of the function's argument struct to a register.
func (a *Asm) AddField(name string, to Reg) {
	r := a.Load(name)
	a.I("ADD %v, %v", r, to)
	a.FreeR(r)
}

// Constant returns the byte offset of the given words in the file's table of constants. It adds them if they are new.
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

// Constants loads the address of the file's table of constants into a newly allocated register.
func (a *Asm) Constants() Reg {
	r := a.R()
	a.I("MOVD $constants_%s<>(SB), %v", a.name, r)
	return r
}

// Go appends source text to the Go file that declares the functions.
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
