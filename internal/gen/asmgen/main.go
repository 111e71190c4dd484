// Command asmgen generates the compute kernels of pkg/tensor. It writes assembly for AVX2, AVX-512, AMX and NEON, and
// portable Go for the elementwise kernels. It is a separate module, so that its dependencies do not become dependencies
// of the project.
//
// # Use
//
//	cd internal/gen/asmgen && go run . -out ../../../pkg/tensor
//
// With -bitpack it writes the kernels of internal/numerics/bitpack instead (bitpack.go).
//
// # Terms
//
// The x86 generators are built on the avo library. Their methods emit instructions, so a comment such as "finish adds
// the bias" describes what the emitted code does. Every kernel takes a pointer to one argument struct. The structs are
// defined and documented in pkg/tensor, mostly in kernels.go.
//
//   - A matrix product computes C = A·B. Its inner dimension is k, and a step is one index along k.
//   - A tile is the small block of C whose sums a kernel keeps in registers. In int8 products, a tile is also a 64×64
//     block of weights.
//   - A panel is a strip of rows of A, or of columns of B, that is as tall or as wide as a tile.
//   - A tap is one position of a convolution filter. A line is one row of an image.
//   - A word is 32 bits, except in the bitpack kernels, where it is 64 bits.
//   - A record is a block of 64 quantized values of A, followed by their scale and bias correction.
//   - A mixed product is a mixed-precision product, which quantizes both float32 operands to int8.
//   - A lane is a fixed slice of a training batch. The field isa.lanes, however, counts the elements of a SIMD vector.
//
// # Files
//
// The same generator code serves both AVX2 and AVX-512:
//
//	tile.go        the general matrix product kernel
//	tilesum.go     the inner loop of that kernel
//	wide.go        products that read B in place, without packing it
//	lane.go        products that quantize each lane's result and add it as integers
//	direct.go      convolutions that read the image in place
//	weight.go      the weight gradient of convolutions
//	across.go      convolutions that are vectorized across output channels
//	block.go       Winograd transforms and depthwise convolutions, on blocks of 16 channels
//	prefetch.go    prefetching for direct.go and across.go
//	pack.go        copies that pack matrices into panels
//	turn.go        a transposing copy
//	transposed.go  products of a few rows with a B that is stored transposed
//	row.go         the single-row AVX2 version of transposed.go
//	stream.go      how transposed.go and row.go read B: as float32 or bfloat16, with prefetching
//	held.go        products with a very small k, for which B stays in registers
//	narrow*.go     products with few columns and a B that is stored transposed
//	int8*.go       int8 products, with their Hadamard rotation and quantization
//	mixed*.go      mixed-precision products and their quantization
//	amx*.go        int8 and mixed-precision products with AMX
//	sums.go        sums in float64
//	columns.go     column sums
//	philox.go      Philox random numbers
//
// Elementwise kernels are written once as expressions, and are then lowered to every instruction set and to Go:
//
//	expr.go        the expression language
//	ops.go         the list of elementwise kernels
//	mathfn.go      exp, log, tanh and other functions
//	planes.go      batch normalization; pixels.go has the version for channels-last images
//	rows.go        the loop that applies a kernel to many rows
//	lower*.go      lowering of expressions to assembly and to Go
//
// neon.go writes the arm64 files, with the help of the package neon.
package main

import (
	"flag"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/pass"
	"github.com/mmcloughlin/avo/printer"
)

func main() {
	// Use a separate flag set, because avo registers its own flags on the global one.
	flags := flag.NewFlagSet("asmgen", flag.ExitOnError)
	out := flags.String("out", "", "directory of package tensor, read and written")
	packing := flags.String("bitpack", "", "directory of package bitpack, read and written")
	if err := flags.Parse(os.Args[1:]); err != nil {
		os.Exit(2)
	}
	generate, dir := run, *out
	if *packing != "" {
		generate, dir = bitpack, *packing
	}
	if err := generate(dir); err != nil {
		fmt.Fprintln(os.Stderr, "asmgen:", err)
		os.Exit(1)
	}
}

func run(dir string) error {
	fields, err := structFields(filepath.Join(dir, "kernels.go"))
	if err != nil {
		return err
	}
	// The kernels' argument struct tensor.vectorTile embeds tensor.vector. Its own fields therefore start after the two
	// 64-byte arrays at the end of the embedded struct.
	for name, at := range fields["vectorTile"] {
		fields["vector"][name] = fields["vector"]["part0"] + 2*64 + at
	}
	for _, isa := range []isa{avx2, avx512} {
		c := build.NewContext()
		c.ConstraintExpr("!purego")
		tiles(c, isa, fields["tile"])
		wides(c, isa, fields["tile"])
		peak(c, isa, fields["pack"])
		if isa.name == "avx2" {
			packs(c, isa, fields["pack"])
			row(c, isa, fields["tile"], formatOfB{})
			row(c, isa, fields["tile"], formatOfB{bf16: true})
		} else {
			transposedKernels(c, isa, fields["tile"])
		}
		helds(c, isa, fields["tile"])
		narrows(c, isa, fields["narrow"])
		text := tileTable(isa) + wideTable(isa) + heldTable(isa) + transposedTable(isa) + narrowTable(isa)
		if err := write(c, filepath.Join(dir, "gemm_"+isa.name+"_amd64"), text); err != nil {
			return err
		}
		if err := convolutions(dir, isa, fields); err != nil {
			return err
		}
		if err := weights(dir, isa, fields["weigh"], fields["pack"]); err != nil {
			return err
		}
		if err := channelBlocks(dir, isa, fields); err != nil {
			return err
		}
		if err := vectors(dir, isa, fields["vector"]); err != nil {
			return err
		}
	}
	if err := arm64(dir, fields); err != nil {
		return err
	}
	if err := int8Products(dir); err != nil {
		return err
	}
	return portable(dir)
}

// convolutions writes the convolution kernels that read the image in place, without an im2col copy.
func convolutions(dir string, isa isa, fields map[string]layout) error {
	c := build.NewContext()
	c.ConstraintExpr("!purego")
	directs(c, isa, fields["tile"])
	text := directTable(isa)
	if isa.wide() {
		acrosses(c, isa, fields["across"])
		text += acrossTable(isa)
	}
	return write(c, filepath.Join(dir, "conv_"+isa.name+"_amd64"), text)
}

// vectors writes the elementwise kernels for one instruction set.
func vectors(dir string, isa isa, f layout) error {
	c := build.NewContext()
	c.ConstraintExpr("!purego")
	k := newConstants(c, isa)
	all := programs(isa.wide())
	for _, p := range all {
		l := &lowerer{Context: c, isa: isa, k: k, p: p, f: f}
		l.write()
	}
	sums(c, isa, f)
	columns(c, isa, f)
	philox(c, isa, f, k)
	if err := k.write(isa); err != nil {
		return err
	}
	return write(c, filepath.Join(dir, "vec_"+isa.name+"_amd64"), vectorTable(all, "_"+isa.name, false))
}

// portable writes the portable Go versions of the elementwise kernels.
func portable(dir string) error {
	all := programs(false)
	text := "// Code generated by asmgen. DO NOT EDIT.\n\npackage tensor\n\nimport (\n\"math\"\n\"unsafe\"\n)\n"
	for _, p := range all {
		text += (&goLowerer{p: p}).kernel()
	}
	for _, p := range all {
		if name, ok := map[string]string{"vecExp": "exp32", "vecLog": "log32", "vecSigmoid": "sigmoid32", "vecTanh": "tanh32"}[p.name]; ok {
			text += (&goLowerer{p: p}).function(name)
		}
	}
	text += "\n// vectors are the element by element kernels.\ntype vectors struct {\n"
	for _, p := range all {
		text += fmt.Sprintf("op%s func(*%s) // %s\n", strings.TrimPrefix(p.name, "vec"), p.argument(), p.doc)
	}
	text += "}\n"
	src, err := format.Source([]byte(text + vectorTable(all, "", true)))
	if err != nil {
		return fmt.Errorf("vec_portable.go: %w\n%s", err, text)
	}
	return os.WriteFile(filepath.Join(dir, "vec_portable.go"), src, 0o644)
}

// vectorTable returns the Go source of the table of elementwise kernels. If the last argument is true, each multi-row
// kernel is wrapped in a Go loop over its rows.
func vectorTable(all []*prog, suffix string, loops bool) string {
	name := strings.TrimPrefix(suffix, "_")
	if name == "" {
		name = "portable"
	}
	text := fmt.Sprintf("\n// vectors_%s lists the kernels.\nfunc vectors_%[1]s() vectors {\n\treturn vectors{\n", name)
	for _, p := range all {
		kernel := p.name + suffix
		if loops && p.tiled() {
			kernel = p.rowLoop(kernel)
		}
		text += fmt.Sprintf("op%s: %s,\n", strings.TrimPrefix(p.name, "vec"), kernel)
	}
	return text + "\t}\n}\n"
}

// highRegister matches the names of registers that exist only with AVX-512.
var highRegister = regexp.MustCompile(`\b(Z\d+|[XY](1[6-9]|2\d|3[01]))\b`)

// structFields parses a Go file and returns the field offsets of each struct in it. The kernels receive their arguments
// in these structs. Every field is taken to be 8 bytes long, so its offset follows from its position.
func structFields(file string) (map[string]layout, error) {
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	if err != nil {
		return nil, err
	}
	all := map[string]layout{}
	ast.Inspect(f, func(n ast.Node) bool {
		spec, ok := n.(*ast.TypeSpec)
		if !ok {
			return true
		}
		if s, ok := spec.Type.(*ast.StructType); ok {
			l := layout{}
			for _, field := range s.Fields.List {
				for _, name := range field.Names {
					l[name.Name] = 8 * len(l)
				}
			}
			all[spec.Name.Name] = l
		}
		return true
	})
	return all, nil
}

// layout holds the offset of each field of a struct, in bytes.
type layout map[string]int

// write writes the assembly file base.s and the Go file base.go for package tensor. The Go file holds the function
// declarations, followed by the source text of the last argument.
func write(c *build.Context, base, more string) error { return writePackage(c, "tensor", base, more) }

// writePackage writes the assembly file base.s and the Go file base.go for the package pkg. The Go file holds the
// function declarations, followed by the source text of the last argument.
func writePackage(c *build.Context, pkg, base, more string) error {
	f, err := c.Result()
	if err != nil {
		return fmt.Errorf("%s: %w", base, err)
	}
	if err := pass.Compile.Execute(f); err != nil {
		return fmt.Errorf("%s: %w", base, err)
	}
	cfg := printer.Config{Name: "asmgen", Pkg: pkg}
	for ext, p := range map[string]printer.Printer{".s": printer.NewGoAsm(cfg), ".go": printer.NewStubs(cfg)} {
		text, err := p.Print(f)
		if err != nil {
			return err
		}
		if high := highRegister.Find(text); high != nil && !strings.Contains(base, "avx512") {
			return fmt.Errorf("%s uses %s: too many values at once for AVX2", base, high)
		}
		if ext == ".go" {
			if text, err = format.Source(append(text, more...)); err != nil {
				return err
			}
		}
		if err := os.WriteFile(base+ext, text, 0o644); err != nil {
			return err
		}
	}
	return nil
}
