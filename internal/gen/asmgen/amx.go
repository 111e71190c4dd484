package main

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/ir"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

const (
	// amxRows is the greatest height of a tile register. A row has 64 bytes.
	amxRows = 16
	// amxMinRows is the least height of an int8 kernel. VNNI multiplies fewer rows in one pass over the weights.
	amxMinRows = 7
)

// amxProducts writes the AMX kernels of int8 and mixed products.
//
// Each kernel configures the tile registers and releases them, because a goroutine may change threads between
// calls. Go never preempts assembly, and Linux saves the registers for signals.
func amxProducts(dir string, tile, mixed layout) error {
	g := amxWriter{&int8Writer{Context: build.NewContext(), isa: avx512, tables: map[string]operand.Mem{}}}
	g.ConstraintExpr("!purego")
	text := "\n// int8Multiply_amx lists the kernels by rows. The first ones are nil.\n"
	text += "func int8Multiply_amx() []func(*int8Tile) {\nreturn []func(*int8Tile){\n"
	for rows := amxMinRows; rows <= amxRows; rows++ {
		name := fmt.Sprintf("int8Multiply%d_amx", rows)
		g.int8Kernel(g.begin(name, "int8Tile", tile), rows)
		text += fmt.Sprintf("%d: %s,\n", rows-1, name)
	}
	g.mixedKernel(g.begin("mixedMultiply_amx", "mixedTile", mixed))
	text += "}\n}\n\nfunc mixed_amx() mixedKernel {\nreturn mixedKernel{rows: 32, cols: 32, depth: 16, multiply: mixedMultiply_amx}\n}\n"
	return write(g.Context, filepath.Join(dir, "int8_avx512amx_linux_amd64"), text)
}

// amxWriter encodes the instructions of AMX, which Go's assembler lacks, so addresses need physical registers.
// A comment gives each instruction in the syntax of GNU as; emulate/encodings.sh compares the two.
type amxWriter struct{ *int8Writer }

// The field pp of VEX.
const (
	prefix66 = iota + 1
	prefixF3
	prefixF2
)

// configure sets the heights of the eight tile registers.
func (g amxWriter) configure(rows [8]byte) {
	config := [64]byte{0: 1} // palette 1
	for i, n := range rows {
		config[16+2*i], config[48+i] = 64, n
	}
	g.LEAQ(g.table(fmt.Sprintf("tiles%x", rows), func(i int) uint32 { return binary.LittleEndian.Uint32(config[4*i:]) }), reg.RAX)
	g.encode("ldtilecfg (%rax)", []byte{0xc4, 0xe2, 0x78, 0x49, 0}, reg.RAX)
}

// end releases the tile registers and returns.
func (g amxWriter) end() {
	g.encode("tilerelease", []byte{0xc4, 0xe2, 0x78, 0x49, 0xc0})
	g.int8Writer.end()
}

func (g amxWriter) tileZero(tile int) {
	g.encode(fmt.Sprintf("tilezero %%tmm%d", tile), []byte{0xc4, 0xe2, 0x78 | prefixF2, 0x49, byte(0xc0 | tile<<3)})
}

// tileDot adds the product of a signed a and an unsigned b to sums.
func (g amxWriter) tileDot(sums, a, b int) {
	text := fmt.Sprintf("tdpbsud %%tmm%d, %%tmm%d, %%tmm%d", b, a, sums)
	g.encode(text, []byte{0xc4, 0xe2, byte(0x78 ^ b<<3 | prefixF3), 0x5e, byte(0xc0 | sums<<3 | a)})
}

// tileLoad, tileStream and tileStore take the scaled index of an address as the distance of rows. tileStream loads
// data that need not stay in L1.
func (g amxWriter) tileLoad(tile int, m operand.Mem) {
	g.move("tileloadd %s, %%tmm%d", prefixF2, tile, m)
}

func (g amxWriter) tileStream(tile int, m operand.Mem) {
	g.move("tileloaddt1 %s, %%tmm%d", prefix66, tile, m)
}

func (g amxWriter) tileStore(tile int, m operand.Mem) {
	g.move("tilestored %%tmm%[2]d, %[1]s", prefixF3, tile, m)
}

func (g amxWriter) move(format string, prefix byte, tile int, m operand.Mem) {
	base, index := byte(reg.ToPhysical(m.Base).PhysicalIndex()), byte(reg.ToPhysical(m.Index).PhysicalIndex())
	scale := map[uint8]byte{1: 0, 2: 1, 4: 2, 8: 3}[m.Scale]
	code := []byte{0xc4, 0xe2 ^ index>>3<<6 ^ base>>3<<5, 0x78 | prefix, 0x4b, byte(0x84 | tile<<3), scale<<6 | index&7<<3 | base&7}
	name := func(r reg.Register) string { return "%r" + strings.ToLower(strings.TrimPrefix(r.Asm(), "R")) }
	address := fmt.Sprintf("%d(%s,%s,%d)", m.Disp, name(m.Base), name(m.Index), m.Scale)
	g.encode("{disp32} "+fmt.Sprintf(format, address, tile), binary.LittleEndian.AppendUint32(code, uint32(m.Disp)), m.Base, m.Index)
}

// encode writes an instruction that reads some general registers.
func (g amxWriter) encode(text string, code []byte, reads ...operand.Op) {
	g.Comment("AMX: " + text)
	for ; len(code) >= 4; code = code[4:] {
		g.Instruction(&ir.Instruction{Opcode: "LONG", Operands: []operand.Op{operand.U32(binary.LittleEndian.Uint32(code))}, Inputs: reads})
	}
	for _, b := range code {
		g.Instruction(&ir.Instruction{Opcode: "BYTE", Operands: []operand.Op{operand.U8(b)}})
	}
}
