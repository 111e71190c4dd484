package main

import (
	"math"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"

	"github.com/lockstep-ml/lockstep/internal/gen/asmgen/neon"
)

// A group is a set of 16 int8 products whose sum fits in an int16. It consists of the same two bytes from each of eight
// 32-bit words. On CPUs without VNNI, summing a group in int16 saves seven of every eight VPMADDWD instructions.
//
// Intermediate sums may wrap around. That is harmless, because each sum starts from a correction that cancels the bias
// of the stored weights, so the final value is in range.
const (
	groupWords = 8
	// int8NormOfB is the largest Euclidean norm that a group of weights may have, so that its dot product with a group
	// of inputs fits in an int16. A tile of weights with a larger norm in any group is said to have an excess. The 2
	// allows for rounding, which can increase the norm of the inputs by that much.
	int8NormOfB = math.MaxInt16 / (neon.Int8NormOfA + 2)
)

// boundNorm enlarges the quantization scale of the block v, so that no group of 16 quantized values exceeds the allowed
// Euclidean norm. It does so by raising the register top, which holds the magnitude that is quantized to 127. It is the
// vector version of groupSquares and boundNorm in package tensor.
func (g *int8Writer) boundNorm(v []reg.VecVirtual, top reg.Register) {
	chains, limit := make([]reg.VecVirtual, 16/g.isa.lanes), g.XMM()
	for i, x := range v {
		if i < len(chains) {
			chains[i] = g.isa.vec(g.Context)
			g.VMULPS(x, x, chains[i])
		} else {
			g.VFMADD231PS(x, x, chains[i%len(chains)])
		}
	}
	if g.isa.wide() {
		chains = append(chains, g.swap(chains[0], 8))
	}
	g.VADDPS(chains[1], chains[0], chains[0])
	g.VADDPS(g.swap(chains[0], 1), chains[0], chains[0])
	for _, d := range []int{2, 4} {
		g.VPMAXUD(g.swap(chains[0], d), chains[0], chains[0])
	}
	norm := chains[0].AsX()
	g.VADDSS(g.splat(math.Float32bits(neon.LostSquares)), norm, norm)
	g.VSQRTSS(norm, norm, norm)
	g.VMULSS(g.splat(math.Float32bits(127.0/neon.Int8NormOfA)), norm, norm)
	g.VMULSS(g.splat(math.Float32bits(3)), top, limit)
	g.VPMINUD(limit, norm, norm)
	g.VPMAXUD(norm, top, top)
}

// biasOf replaces each pair of bytes in v with 128 times the pair's sum, as an int16. The weights are stored with 128
// added, and this is the error that the addition causes in the pair's products.
func (g *int8Writer) biasOf(v reg.VecVirtual) {
	g.VPMADDUBSW(v, g.load(g.splat(0x80808080)), v)
}

// negated returns a new register that holds the negation of each int16 in v.
func (g *int8Writer) negated(v reg.VecVirtual) reg.VecVirtual {
	t := g.load(g.splat(0))
	g.VPSUBW(v, t, t)
	return t
}

// groupOffsets stores four int16 corrections for a block of 64 quantized inputs, one for each group of 16. They cancel
// the 128 that is added to the stored weights. The block's packed int8 values are in every fourth register of v.
func (g *int8Writer) groupOffsets(v []reg.VecVirtual, to operand.Mem) {
	for i := 0; i < len(v); i += 4 {
		g.biasOf(v[i])
		if i > 0 {
			g.VPADDW(v[i], v[0], v[0])
		}
	}
	for d := g.isa.lanes / 2; d > 1; d /= 2 {
		g.VPADDW(g.swap(v[0], d), v[0], v[0])
	}
	g.VMOVQ(g.negated(v[0]).AsX(), to)
}

// groupedKernels writes two kernels. int8Grouped multiplies with int16 accumulators, which is faster but needs weights
// with small norms. int8Excess checks whether a tile of weights meets that condition.
func (g *int8Writer) groupedKernels(rows, tile layout) {
	t := g.newInt8Tile(formPaired, 6, true)
	t.grouped = true
	t.write(g.begin("int8Grouped_"+g.isa.name, "int8Tile", tile))

	arg := g.begin("int8Excess_"+g.isa.name, "int8Rows", rows)
	src, n, greatest := g.field(arg("src")), g.count(512/g.isa.bytes()), g.load(g.splat(0))
	bias := g.load(g.splat(0x80808080))
	// The loop passes over the weight tile's columns twice: first for the even 32-bit words along the inner dimension,
	// and then for the odd words.
	g.Label("columns")
	sums := g.load(g.splat(0))
	for i := range groupWords {
		v := g.isa.vec(g.Context)
		g.VPSUBB(operand.Mem{Base: src, Disp: 512 * i}, bias, v)
		g.VPABSB(v, v)
		g.VPMADDUBSW(v, v, v)
		g.VPADDUSW(v, sums, sums)
	}
	g.VPMAXUW(sums, greatest, greatest)
	g.ADDQ(operand.U32(g.isa.bytes()), src)
	g.repeat("columns", n)
	g.VPSUBUSW(g.splat(int8NormOfB*int8NormOfB*0x00010001), greatest, greatest)
	g.VMOVSS(g.reduce(g.VPMAXUD, greatest), operand.Mem{Base: g.field(arg("dst"))})
	g.end()
}

// startGroup loads the bias correction of row r into the row's last accumulator. The first addition to each of the
// row's accumulators takes its starting value from there.
func (t *int8Tile) startGroup(r int, offset operand.Mem) { t.VBROADCASTSS(offset, t.sum(r, t.vecs-1)) }

// sumGroups multiplies a weight tile using int16 accumulators, for as many columns as fit in registers. It sums the
// even 32-bit words along k first and then the odd ones, and adds the two results as int32.
func (t *int8Tile) sumGroups(a, b, spare reg.GPVirtual, fetch func(i int)) {
	for odd := range 2 {
		for r := range t.rows {
			t.startGroup(r, t.record(a, r, t.form.values()+8+4*odd))
		}
		for i := range groupWords {
			fetch(i % int8Unroll)
			t.addWord(a, b, 2*i+odd)
		}
		t.VBROADCASTSS(t.splat(0x00010001), t.word())
		for i := range t.rows * t.vecs {
			at := operand.Mem{Base: spare, Disp: i * t.isa.bytes()}
			t.VPMADDWD(t.word(), t.vec(i), t.vec(i))
			if odd == 0 {
				t.VMOVUPS(t.vec(i), at)
			} else {
				t.VPADDD(at, t.vec(i), t.vec(i))
			}
		}
	}
}
