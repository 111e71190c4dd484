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
	// amxRows is the maximum number of rows in an AMX tile register. Each row has 64 bytes.
	amxRows = 16
	// amxMinRows is the smallest number of rows for which an AMX int8 kernel is generated. With fewer rows, the VNNI
	// kernels need only one pass over the weights.
	amxMinRows = 7
)

// amxProducts writes the AMX kernels for int8 and mixed-precision matrix products.
//
// Each kernel configures the tile registers on entry and releases them on exit, because a goroutine may move to another
// thread between calls. The registers are safe during a call: Go never preempts assembly, and Linux saves them when it
// delivers a signal.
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

// amxWriter emits AMX instructions as raw bytes, because Go's assembler does not support them. Their addresses must
// therefore use physical registers instead of avo's virtual ones. Each instruction gets a comment in GNU assembler
// syntax, which emulate/encodings.sh checks against the bytes.
type amxWriter struct{ *int8Writer }

// These are the values of the pp field in a VEX prefix, which stands for the legacy prefix byte 66, F3 or F2.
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

// tileDot multiplies the signed bytes in tile register a by the unsigned bytes in tile register b. It adds the matrix
// product to the accumulating tile register, which is the first argument.
func (g amxWriter) tileDot(sums, a, b int) {
	text := fmt.Sprintf("tdpbsud %%tmm%d, %%tmm%d, %%tmm%d", b, a, sums)
	g.encode(text, []byte{0xc4, 0xe2, byte(0x78 ^ b<<3 | prefixF3), 0x5e, byte(0xc0 | sums<<3 | a)})
}

// tileLoad loads a tile register from memory. The scaled index register of the address m is the row stride, as it also
// is for tileStream and tileStore.
func (g amxWriter) tileLoad(tile int, m operand.Mem) {
	g.move("tileloadd %s, %%tmm%d", prefixF2, tile, m)
}

// tileStream is like tileLoad, but hints to the CPU that the data need not stay in L1.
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

// encode emits an instruction as raw bytes, with its assembly text as a comment. The remaining arguments are the
// general-purpose registers that the instruction reads, so that avo keeps them live.
func (g amxWriter) encode(text string, code []byte, reads ...operand.Op) {
	g.Comment("AMX: " + text)
	for ; len(code) >= 4; code = code[4:] {
		g.Instruction(&ir.Instruction{Opcode: "LONG", Operands: []operand.Op{operand.U32(binary.LittleEndian.Uint32(code))}, Inputs: reads})
	}
	for _, b := range code {
		g.Instruction(&ir.Instruction{Opcode: "BYTE", Operands: []operand.Op{operand.U8(b)}})
	}
}
