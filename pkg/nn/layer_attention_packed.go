package nn

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// queryBlock is the number of queries whose weights exist at once in a packed sequence. The
// backward pass computes them again, so memory is linear in the length.
const queryBlock = 64

// queries is a block of positions of one record, for one head.
type queries struct {
	from, to int // positions in the record
	seen     int // number of positions that they attend to
	qkv, out int // where the head of the record begins in qkv, and in the joined heads
}

// eachBlock calls f for every block of queries of a packed batch.
func (l attention) eachBlock(p *Pass, f func(q queries)) {
	for r := range p.Rows() {
		start, n := l.span(p, r)
		for h := range l.heads {
			for from := 0; from < n; from += queryBlock {
				q := queries{from: from, to: min(from+queryBlock, n), seen: n, qkv: start*3*l.dim + h*l.width(), out: start*l.dim + h*l.width()}
				if l.causal {
					q.seen = q.to
				}
				f(q)
			}
		}
	}
}

// weigh computes the weights of a block, (to-from, seen), at the beginning of buf.
func (l attention) weigh(p *Pass, q queries, buf []float32) []float32 {
	d, m, qkv := l.dim, q.to-q.from, p.Keep(0)[q.qkv:]
	weights := buf[:m*q.seen]
	p.Engine().Gemm(weights, qkv[q.from*3*d:], qkv[d:], tensor.Gemm{M: m, N: q.seen, K: l.width(), TransB: true, Lda: 3 * d, Ldb: 3 * d})
	for i := 0; i < m && l.causal; i++ {
		for j := q.from + i + 1; j < q.seen; j++ {
			weights[i*q.seen+j] = float32(math.Inf(-1))
		}
	}
	p.Engine().RowSoftmax(weights, weights, m, q.seen)
	return weights
}

// attendPacked computes the heads from qkv, record by record.
func (l attention) attendPacked(p *Pass, heads []float32) {
	d := l.dim
	l.eachBlock(p, func(q queries) {
		p.Engine().Gemm(heads[q.out+q.from*d:], l.weigh(p, q, p.Scratch()), p.Keep(0)[q.qkv+2*d:],
			tensor.Gemm{M: q.to - q.from, N: l.width(), K: q.seen, Ldb: 3 * d, Ldc: d})
	})
}

// backwardPacked computes dqkv from dheads. buf has room for the weights of two blocks.
func (l attention) backwardPacked(p *Pass, dqkv, dheads, buf []float32) {
	d, w, eng := l.dim, l.width(), p.Engine()
	clear(dqkv)
	l.eachBlock(p, func(q queries) {
		m, qkv, dqkv, dout := q.to-q.from, p.Keep(0)[q.qkv:], dqkv[q.qkv:], dheads[q.out+q.from*d:]
		weights := l.weigh(p, q, buf)
		ds := buf[len(weights):][:len(weights)]
		// dV += Pᵀ dO and dP = dO Vᵀ, back through the softmax, then dQ = dS K and dK += dSᵀ Q.
		eng.Gemm(dqkv[2*d:], weights, dout, tensor.Gemm{M: q.seen, N: w, K: m, TransA: true, Ldb: d, Ldc: 3 * d, Accumulate: true})
		eng.Gemm(ds, dout, qkv[2*d:], tensor.Gemm{M: m, N: q.seen, K: w, TransB: true, Lda: d, Ldb: 3 * d})
		eng.RowSoftmaxBackward(ds, ds, weights, m, q.seen)
		eng.Gemm(dqkv[q.from*3*d:], ds, qkv[d:], tensor.Gemm{M: m, N: w, K: q.seen, Ldb: 3 * d, Ldc: 3 * d})
		eng.Gemm(dqkv[d:], ds, qkv[q.from*3*d:], tensor.Gemm{M: q.seen, N: w, K: m, TransA: true, Ldb: 3 * d, Ldc: 3 * d, Accumulate: true})
	})
}
