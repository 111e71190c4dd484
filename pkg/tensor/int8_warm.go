package tensor

import (
	"math"
	"runtime"
)

// warmRows is the largest number of rows for which an int8 product loads its float32 operands into the cache first.
const warmRows = 4

// warm loads one thread's share of the product's float32 weights into the cache: those of the outlier channels, and
// those of the LowRank update.
//
// When a model generates a token, all weights come from memory. The kernels of these small products jump between rows,
// and partly run on a single thread, so they would wait for memory at a fraction of its bandwidth.
func (p *int8Product) warm(part int) {
	var operands [3][]float32
	if n := len(p.Gemm.outliers()); n > 0 {
		operands[0] = p.Outliers.Weights[:n*p.b.rows]
	}
	if u := p.LowRank; u != nil {
		operands[1], operands[2] = u.Down[:min(len(u.Down), u.Rank*p.K)], u.Up[:u.Rank*p.N]
	}

	var read uint32
	for _, x := range operands {
		own := interval{0, len(x)}.piece(part, p.parts)
		for i := own.from; i < own.to; i += cacheLine / 4 {
			read |= math.Float32bits(x[i])
		}
	}
	runtime.KeepAlive(read) // Otherwise the compiler would remove the loads.
}
