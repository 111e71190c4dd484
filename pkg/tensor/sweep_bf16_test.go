package tensor

import (
	"math"
	"unsafe"
)

func bf16Sweeps() []sweep {
	return []sweep{
		{[]string{"GemmBF16"}, 400, func(c *trial) { sweepGemmBF16(c, c.gemm()) }},
		{[]string{"GemmBF16"}, 120, func(c *trial) { sweepGemmBF16(c, c.fewRows()) }},
		{[]string{"GatherBF16"}, 120, sweepGatherBF16},
	}
}

// bf16 rounds x to the nearest bfloat16, with ties to even. A NaN stays a NaN.
func bf16(x float32) uint16 {
	b := math.Float32bits(x)
	if x != x {
		return uint16(b>>16) | 1<<6
	}
	return uint16((b + 0x7fff + b>>16&1) >> 16)
}

// inBF16 returns n bfloat16 that the operation must not change. They end with an argument, so
// they begin in the middle of a word if n is odd.
func (c *trial) inBF16(n int) []uint16 {
	words, values := c.in((n+1)/2), c.data[c.mood]
	x := unsafe.Slice((*uint16)(start(words)), 2*len(words))[n%2:]
	for i, at := 0, c.r.IntN(len(values)); i < n; i++ {
		x[i] = bf16(values[(at+i)%len(values)])
	}
	copy(c.was(words), words)
	return x
}

func widened(x []uint16) []float32 {
	f := make([]float32, len(x))
	for i, v := range x {
		f[i] = math.Float32frombits(uint32(v) << 16)
	}
	return f
}

// fewRows draws products of every small number of rows and a transposed B.
func (c *trial) fewRows() Gemm {
	g := Gemm{M: 1 + c.i%12, N: 31 + c.upTo(70), K: 16 * c.upTo(7), TransB: true, Accumulate: c.r.IntN(3) == 0, Act: Act(c.r.IntN(int(ActReLU) + 1))}
	g.K += c.r.IntN(2) * c.r.IntN(16)
	g.Ldb = g.K + c.r.IntN(2)*c.r.IntN(4)
	return g
}

func sweepGemmBF16(c *trial, g Gemm) {
	y, a, _ := c.operands(&g)
	b := c.inBF16(stored(g.TransB, g.dense().Ldb, g.K, g.N))
	c.batch(g.M, func(first, end int) {
		part, y, a := g.rowsOf(y, a, first, end)
		c.e.GemmBF16(y, a, b, part)
	})
	was, wasA, wide, d := c.was(y), c.was(a), widened(b), g.dense()
	c.check("product", y, g.K, func(i int) num {
		if i%d.Ldc >= g.N {
			return exact(was[i])
		}
		return c.gemmElement(was, wasA, wide, d, g.narrow(), i/d.Ldc, i%d.Ldc)
	})
}

func sweepGatherBF16(c *trial) {
	rows, dim := c.matrix()
	words := c.upTo(9)
	table, ids, y := c.inBF16(words*dim), c.ints(rows, words), c.out(rows*dim)
	c.batch(rows, func(from, to int) { c.e.GatherBF16(y[from*dim:to*dim], table, ids[from:to], dim) })
	wide := widened(table)
	c.check("y", y, 1, func(i int) num { return exact(wide[int(ids[i/dim])*dim+i%dim]) })
}
