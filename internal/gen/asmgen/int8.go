package main

import (
	"fmt"
	"path/filepath"

	"github.com/mmcloughlin/avo/attr"
	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"

	"github.com/lockstep-ml/lockstep/internal/gen/asmgen/neon"
)

// int8Products writes the kernels for int8 and mixed-precision matrix products. Their arguments and behavior are
// specified in int8_kernels.go and mixed_kernels.go of package tensor.
func int8Products(dir string) error {
	fields, err := structFields(filepath.Join(dir, "int8_kernels.go"))
	if err != nil {
		return err
	}
	mixed, err := structFields(filepath.Join(dir, "mixed_kernels.go"))
	if err != nil {
		return err
	}
	rows, tile := fields["int8Rows"], fields["int8Tile"]
	for _, s := range []isa{avx2, avx512} {
		g := &int8Writer{Context: build.NewContext(), isa: s, tables: map[string]operand.Mem{}}
		g.ConstraintExpr("!purego")
		g.rotate(rows)
		if !s.wide() {
			g.transpose(rows)
		}
		text := ""
		for _, form := range []int8Form{formWide, formVNNI, formPaired} {
			g.quantize(rows, form)
			text += g.multiplyKernels(tile, form)
		}
		g.groupedKernels(rows, tile)
		text += fmt.Sprintf(int8Forms, s.name) + g.mixedKernel(mixed["mixedTile"], formPaired) + g.mixedKernel(mixed["mixedTile"], formVNNI)
		if err := write(g.Context, filepath.Join(dir, "int8_"+s.name+"_amd64"), text); err != nil {
			return err
		}
	}
	if err := amxProducts(dir, tile, mixed["mixedTile"]); err != nil {
		return err
	}
	return writeNeon(filepath.Join(dir, "int8_neon_arm64"), neon.Int8(neon.Layout(rows), neon.Layout(tile), neon.Layout(mixed["mixedTile"])))
}

// int8Forms is the template for the Go function that lists the int8 kernels of an instruction set.
const int8Forms = `
func int8Forms_%[1]s() (plain, paired, plainVNNI, pairedVNNI int8Form) {
return int8Form{wide: true, quantize: int8Quantize_%[1]s, multiply: int8Multiply_%[1]s()},
int8Form{quantize: int8Quantize_%[1]spaired, multiply: int8Multiply_%[1]spaired(), grouped: int8Grouped_%[1]s, excess: int8Excess_%[1]s},
int8Form{quantize: int8Quantize_%[1]svnni, multiply: int8Multiply_%[1]svnni()},
int8Form{quantize: int8Quantize_%[1]spaired, multiply: int8Multiply_%[1]svnni()}
}
`

// int8Writer writes the int8 kernels for one x86 vector width.
type int8Writer struct {
	*build.Context
	isa    isa
	tables map[string]operand.Mem
}

// int8Form selects how the quantized inputs are stored, and which instruction multiplies them. Its value is the suffix
// of the kernels' names.
type int8Form string

const (
	formWide int8Form = ""     // The inputs are int16, and are multiplied with VPMADDWD.
	formVNNI int8Form = "vnni" // The inputs are int8, and are multiplied with VPDPBUSD.
	// With formPaired, the inputs are int8, and are multiplied with VPMADDUBSW. To avoid saturation, they are quantized
	// so that the magnitudes in each pair add up to at most 128.
	formPaired int8Form = "paired"
)

// suffix returns the suffix of an int8 kernel's name. It identifies the instruction set, and how the inputs are stored
// and multiplied.
func (g *int8Writer) suffix(form int8Form) string { return "_" + g.isa.name + string(form) }

// values returns the number of bytes that a block of 64 quantized inputs takes, without its scale and corrections.
func (f int8Form) values() int {
	if f == formWide {
		return 128
	}
	return 64
}

// table returns the address of a constant vector whose 32-bit elements are word(0), word(1), and so on.
func (g *int8Writer) table(name string, word func(i int) uint32) operand.Mem {
	if _, ok := g.tables[name]; !ok {
		g.tables[name] = g.StaticGlobal(name)
		g.DataAttributes(attr.RODATA | attr.NOPTR)
		for i := range g.isa.lanes {
			g.AppendDatum(operand.U32(word(i)))
		}
	}
	return g.tables[name]
}

// splat returns the address of a constant vector whose elements all equal the given 32-bit value.
func (g *int8Writer) splat(word uint32) operand.Mem {
	return g.table(fmt.Sprintf("words%08x", word), func(int) uint32 { return word })
}

// load loads a vector from memory into a new register.
func (g *int8Writer) load(from operand.Mem) reg.VecVirtual {
	v := g.isa.vec(g.Context)
	g.VMOVUPS(from, v)
	return v
}

// field loads a 64-bit value, usually a kernel argument, into a new general-purpose register.
func (g *int8Writer) field(from operand.Mem) reg.GPVirtual {
	r := g.GP64()
	g.MOVQ(from, r)
	return r
}

// begin starts a new kernel, which takes a pointer to a struct. The argument kind is the name of that struct type.
// begin returns a function that gives the address of a field of the struct.
func (g *int8Writer) begin(name, kind string, f layout) func(field string) operand.Mem {
	arg := function(g.Context, name, kind)
	return func(field string) operand.Mem {
		at, ok := f[field]
		if !ok {
			panic(kind + " has no field " + field)
		}
		return operand.Mem{Base: arg, Disp: at}
	}
}

// repeat ends a loop: it decrements the counter n, and jumps to label unless n has reached 0.
func (g *int8Writer) repeat(label string, n operand.Op) {
	g.DECQ(n)
	g.JNE(operand.LabelRef(label))
}

// count loads the constant n into a new general-purpose register.
func (g *int8Writer) count(n int) reg.GPVirtual {
	r := g.GP64()
	g.MOVL(operand.U32(n), r.As32())
	return r
}

func (g *int8Writer) end() {
	g.VZEROUPPER()
	g.RET()
}

// transpose writes the kernel that transposes a 64×64 tile of int8 weights. The tile is treated as a 16×16 grid of 4×4
// blocks.
func (g *int8Writer) transpose(f layout) {
	arg := g.begin("int8Transpose_avx2", "int8Rows", f)
	dst, src, n := g.field(arg("dst")), g.field(arg("src")), g.count(8)
	order := g.load(g.table("transposed", func(i int) uint32 { return 0x0c080400 + uint32(i%4)*0x01010101 }))
	g.Label("pair")
	for i := range 16 {
		v := g.YMM()
		g.VBROADCASTI128(operand.Mem{Base: src, Disp: 16 * i}, v)
		g.VINSERTI128(operand.Imm(1), operand.Mem{Base: src, Disp: 256 + 16*i}, v, v)
		g.VPSHUFB(order, v, v)
		g.VMOVDQU(v, operand.Mem{Base: dst, Disp: 256 * i})
	}
	g.ADDQ(operand.U32(512), src)
	g.ADDQ(operand.Imm(32), dst)
	g.repeat("pair", n)
	g.end()
}
