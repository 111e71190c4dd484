// Command asmgen writes the kernels of pkg/tensor: the assembly for AVX2, AVX-512 and
// NEON, and plain Go for the element-wise ones. It is a module of
// its own, so that the generator's dependencies are not the project's.
//
// # Use
//
//	cd internal/gen/asmgen && go run . -out ../../../pkg/tensor
//
// With -bitpack it writes the kernels of internal/numerics/bitpack instead (bitpack.go).
//
// # How
//
// One description serves every instruction set:
//
//	tile.go        the kernel of the matrix product, by register width
//	tilesum.go     its inner loop
//	wide.go        its form for a B that is read where it is
//	lane.go        its form for lanes, which adds integers
//	direct.go      its form for convolutions, which reads images where they are
//	weight.go      its form for the gradient of their weights
//	across.go      its form for convolutions of many channels
//	block.go       Winograd transforms and depthwise convolutions, on channel blocks
//	prefetch.go    what both ask of the caches on the way
//	pack.go        copies into panels
//	turn.go        a transpose
//	transposed.go  products of few rows and a B that is stored transposed
//	held.go        products of very small depth, for which B stays in registers
//	row.go         the same for one row and AVX2
//	stream.go      how both read B: as float32 or bfloat16, with prefetching
//	narrow*.go     products of few columns and a B that is stored transposed
//	int8*.go       int8 products, with their rotation and quantization
//	mixed*.go      mixed products: their integer sums, and their quantization as expressions
//	amx*.go        both with AMX
//	ops.go         the list of element by element kernels, as expressions
//	rows.go        their loop over the rows of a tile
//	planes.go      those of batch normalization; pixels.go has them for channels-last images
//	mathfn.go      exp, log, tanh, …, as expressions
//	lower*.go      expressions to assembly, and to Go
//	neon.go        what the package neon writes for arm64, from the same expressions
//	sums.go        sums in float64
//	columns.go     sums of columns
//	philox.go      random words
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
	flags := flag.NewFlagSet("asmgen", flag.ExitOnError) // avo has put its own on the global one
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
	for name, at := range fields["vectorTile"] { // they follow its vector, which ends with two arrays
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

// convolutions writes the kernels that read images where they are.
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

// vectors writes the element by element kernels of one instruction set.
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

// portable writes the element by element kernels in Go.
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

// vectorTable is Go that lists the kernels. With loops, it adds those over the rows of tiles.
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

// highRegister returns a register that only AVX-512 has.
var highRegister = regexp.MustCompile(`\b(Z\d+|[XY](1[6-9]|2\d|3[01]))\b`)

// structFields reads the structs through which Go hands arguments to assembly.
// All their fields have 8 bytes, so that a place follows from the order alone.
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

// write writes the assembly and the Go declarations, with more Go at their end.
func write(c *build.Context, base, more string) error { return writePackage(c, "tensor", base, more) }

// writePackage is write for any package.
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
