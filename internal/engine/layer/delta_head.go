package layer

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// deltaChunk is the chunk size C of the delta rule. The recurrent state is updated once every C positions.
const deltaChunk = 64

// minDecay is the threshold below which a cumulative decay is flushed to zero. Smaller values would soon become
// subnormal floats, which are slow to compute with.
const minDecay = 0x1p-40

// deltaHead computes one value head of a [DeltaRule] layer for one record, in chunks of C positions. Let S be the state
// at the start of a chunk, γ[t] the product of the decays α up to position t, and D[t,j] the product of α from j+1 to
// t. Then
//
//	A = -(k kᵀ)∘D, below the diagonal      e[t] = v[t] - γ[t] k[t] S + A[t] u      u[t] = β[t] e[t]
//	B =  (q kᵀ)∘D, up to the diagonal      y[t] = γ[t] q[t] S + B[t] u
//	the next S = γ[C-1] S + (D[C-1]∘k)ᵀ u
//
// Each of these matrices has one row per position of the chunk.
//
// Chunks start at multiples of C, and row t does not depend on later rows. Incremental decoding from a cache therefore
// gives bit-identical results, however the text is split into parts.
type deltaHead struct {
	*deltaBatch
	eng           *tensor.Engine
	head, keyHead int
	first, n      int // first and n are the record's first position in the batch and its length.
	// lo and hi delimit the rows of the current chunk that are being computed, [lo, hi). at is the position in the
	// batch that corresponds to row lo.
	at, lo, hi int

	// Later positions depend on these buffers, so during incremental decoding they live in the cache. s is the
	// recurrent state, and k and u are the keys and the state updates of the current chunk. latest holds the decays up
	// to the most recent position: first from the start of the chunk (γ), and then from each position in it (one row of
	// D).
	s, k, u, latest []float32

	// These buffers have the shape (chunk size, key width). q holds the normalized queries. wk holds the keys, each
	// multiplied by its decay up to the end of the chunk. raw holds queries or keys before normalization, or their
	// gradient.
	q, wk, raw []float32
	// These buffers have the shape (chunk size, value width). kS and qS are the products of the keys and of the queries
	// with the state. e holds the errors that the delta rule corrects, and y holds the output or its gradient.
	kS, qS, e, y []float32
	// These are the matrices D, A and B of the formulas above: the decays between pairs of positions, the key-key
	// scores and the query-key scores. Each has the shape (chunk size, chunk size).
	d, a, b      []float32
	qRoot, kRoot []float32 // qRoot and kRoot hold the reciprocal of the L2 norm of each query and of each key.
	// These buffers have one value per position of the chunk. z is the decay gate's input plus dt_bias. alpha is the
	// decay, g is its logarithm, and gamma is the cumulative decay. beta is the update strength.
	z, g, alpha, beta, gamma []float32
	rate                     float32   // rate is the head's decay rate, the exponential of its parameter A_log.
	free                     []float32 // free is the part of the engine's scratch memory that has not been assigned yet.
}

// roundToCacheLine rounds n up to a multiple of 16 float32s, which is one cache line.
func roundToCacheLine(n int) int { return (n + 15) / 16 * 16 }

// memorySize returns the number of elements that one head must remember for later positions: its recurrent state, and
// the keys, state updates and decays of the current chunk.
func (l DeltaRule) memorySize() int {
	return roundToCacheLine(l.keyWidth*l.valueWidth) + deltaChunk*(l.keyWidth+l.valueWidth+2)
}

// Scratch returns the number of scratch elements that one thread needs for a record of n positions. The backward pass
// needs more, because it stores the state of every chunk.
func (l DeltaRule) Scratch(n int, back bool) int {
	size := l.memorySize() + deltaChunk*(3*l.keyWidth+4*l.valueWidth+3*deltaChunk+7)
	if back {
		size += (2+n/deltaChunk)*roundToCacheLine(l.keyWidth*l.valueWidth) + deltaChunk*(2*l.keyWidth+l.valueWidth+2*deltaChunk+2) + roundToCacheLine(l.keyWidth)
	}
	return size
}

// take allocates each of the given buffers, with n elements, from the unassigned scratch memory in h.free.
func (h *deltaHead) take(n int, buffers ...*[]float32) {
	for _, b := range buffers {
		*b, h.free = h.free[:n], h.free[roundToCacheLine(n):]
	}
}

func (h *deltaHead) allocate() {
	const c = deltaChunk
	scratch, size := h.eng.Scratch(h.Scratch(h.n, h.back)), h.memorySize()
	h.free = scratch
	if cache := h.p.cache(0).Data; cache != nil {
		h.free = cache[h.head*size:]
	}
	if h.p.cache(0).Past == 0 {
		clear(h.free[:size])
	}
	h.take(h.keyWidth*h.valueWidth, &h.s)
	h.take(c*h.keyWidth, &h.k)
	h.take(c*h.valueWidth, &h.u)
	h.take(2*c, &h.latest)
	h.free = scratch[size:]
	h.take(c*h.keyWidth, &h.q, &h.wk, &h.raw)
	h.take(c*h.valueWidth, &h.kS, &h.qS, &h.e, &h.y)
	h.take(c*c, &h.d, &h.a, &h.b)
	h.take(c, &h.qRoot, &h.kRoot, &h.z, &h.g, &h.alpha, &h.beta, &h.gamma)
	h.eng.Exp(h.g[:1], h.p.Param(deltaRate)[h.head:][:1])
	h.rate = h.g[0]
}

// rowOf returns row t of the row-major matrix x, which has width columns.
func rowOf(x []float32, t, width int) []float32 { return x[t*width:][:width] }

// dense returns a strided view of the contiguous matrix x, whose number of columns is the second argument. The view
// starts at row h.lo, which is the first sequence position of the current chunk that is being computed.
func (h *deltaHead) dense(x []float32, width int) tensor.Strided {
	return tensor.Strided{X: x[h.lo*width:], Step: width}
}

// operand returns this head's queries, keys or values for the rows that are being computed. x is the layer's first
// input or its gradient.
func (h *deltaHead) operand(x []float32, which int) tensor.Strided {
	column := (which*h.keyHeads + h.keyHead) * h.keyWidth
	if which == operandV {
		column = 2*h.keyHeads*h.keyWidth + h.head*h.valueWidth
	}
	return tensor.Strided{X: x[h.at*h.stride()+column:], Step: h.stride()}
}

// output returns this head's part of y for the rows that are being computed. y is the layer's output or its gradient.
func (h *deltaHead) output(y []float32) tensor.Strided {
	return tensor.Strided{X: y[(h.at*h.heads+h.head)*h.valueWidth:], Step: h.heads * h.valueWidth}
}

// gate returns the index at which the layer's two gate inputs store the value for this head and for row t of the
// current chunk.
func (h *deltaHead) gate(t int) int { return (h.at+t-h.lo)*h.heads + h.head }

func (h *deltaHead) scale() float32 { return float32(1 / math.Sqrt(float64(h.keyWidth))) }

func (h *deltaHead) norm() tensor.RootNorm {
	return tensor.RootNorm{Rows: h.hi - h.lo, Cols: h.keyWidth, Count: 1, Epsilon: 1e-6}
}

// seek selects the rows to compute next. They run from position i of the record to the end of its chunk, or to the end
// of the record.
func (h *deltaHead) seek(i int) {
	h.at, h.lo = h.first+i, (h.p.cache(0).Past+i)%deltaChunk
	h.hi = min(deltaChunk, h.lo+h.n-i)
}

func (h *deltaHead) forward() {
	for i := 0; i < h.n; i += h.hi - h.lo {
		h.seek(i)
		h.write()
		h.read()
		m, w := h.hi-h.lo, h.valueWidth
		h.eng.Gemm(h.y[h.lo*w:], h.b[h.lo*deltaChunk:], h.u, tensor.Gemm{M: m, N: w, K: h.hi, Lda: deltaChunk})
		for t := h.lo; t < h.hi; t++ {
			h.eng.Axpy(rowOf(h.y, t, w), h.gamma[t], rowOf(h.qS, t, w))
		}
		h.eng.Scale(h.y[h.lo*w:h.hi*w], h.scale())
		h.eng.CopyStrided(h.output(h.p.Y()), h.dense(h.y, w), m, w)
		if h.hi == deltaChunk {
			h.advance()
		}
	}
}

// gates computes the update strength β and the cumulative decays of the recurrent state (γ and D in deltaHead), for the
// sequence positions that are being computed.
func (h *deltaHead) gates() {
	lo, hi := h.lo, h.hi
	for t := lo; t < hi; t++ {
		h.z[t], h.beta[t] = h.p.X(deltaA)[h.gate(t)]+h.p.Param(deltaBias)[h.head], h.p.X(deltaB)[h.gate(t)]
	}
	h.eng.ActForward(h.beta[lo:hi], h.beta[lo:hi], tensor.ActSigmoid)
	h.eng.ActForward(h.g[lo:hi], h.z[lo:hi], tensor.ActSoftplus)
	h.eng.Scale(h.g[lo:hi], -h.rate)
	h.eng.Exp(h.alpha[lo:hi], h.g[lo:hi])
	if lo == 0 {
		h.latest[0] = 1
	}
	for t := lo; t < hi; t++ {
		alpha := h.alpha[t]
		for j, decay := range h.latest[:t+1] {
			h.latest[j] = decay * alpha
			if h.latest[j] < minDecay {
				h.latest[j] = 0
			}
		}
		h.gamma[t], h.latest[t+1] = h.latest[0], 1
		copy(rowOf(h.d, t, deltaChunk), h.latest[1:t+2])
		clear(rowOf(h.d, t, deltaChunk)[t+1:])
	}
}

// project loads the normalized queries or keys into x, and computes two products from them. xS receives their product
// with the recurrent state. scores receives their dot products with the keys, multiplied by the decays between the
// positions.
//
// The scores always have a column for every position of a full chunk, even in a partial chunk, because a different
// column count could change the order of summation.
func (h *deltaHead) project(which int, x, root, xS, scores []float32) {
	const c = deltaChunk
	lo, m, w := h.lo, h.hi-h.lo, h.keyWidth
	h.eng.CopyStrided(h.dense(h.raw, w), h.operand(h.p.X(deltaQKV), which), m, w)
	h.eng.RowRootNorm(nil, x[lo*w:], root[lo:], h.raw[lo*w:], nil, h.norm())
	h.eng.Gemm(xS[lo*h.valueWidth:], x[lo*w:], h.s, tensor.Gemm{M: m, N: h.valueWidth, K: w})
	scores = scores[lo*c : h.hi*c]
	h.eng.Gemm(scores, x[lo*w:], h.k, tensor.Gemm{M: m, N: c, K: w, TransB: true})
	h.eng.Mul(scores, scores, h.d[lo*c:h.hi*c])
}

// write computes the updates h.u that the current rows add to the recurrent state. It first computes the gates, the
// keys and the key-key scores, on which the updates depend.
func (h *deltaHead) write() {
	w := h.valueWidth
	h.gates()
	h.project(operandK, h.k, h.kRoot, h.kS, h.a)
	h.eng.Scale(h.a[h.lo*deltaChunk:h.hi*deltaChunk], -1)
	h.eng.CopyStrided(h.dense(h.e, w), h.operand(h.p.X(deltaQKV), operandV), h.hi-h.lo, w)
	for t := h.lo; t < h.hi; t++ {
		e := rowOf(h.e, t, w)
		h.eng.Axpy(e, -h.gamma[t], rowOf(h.kS, t, w))
		if t > 0 {
			h.eng.Gemm(e, h.a[t*deltaChunk:], h.u, tensor.Gemm{M: 1, N: w, K: t, Accumulate: true})
		}
		copy(rowOf(h.u, t, w), e)
		h.eng.Scale(rowOf(h.u, t, w), h.beta[t])
	}
}

// read computes the two parts of the output that depend on the queries: their product with the recurrent state, and
// their scores against the keys of the chunk.
func (h *deltaHead) read() { h.project(operandQ, h.q, h.qRoot, h.qS, h.b) }

// scaleRows multiplies row t of x by factors[t], for the sequence positions of the current chunk that have been reached
// so far (the first h.hi rows).
func (h *deltaHead) scaleRows(x, factors []float32, width int) {
	for t := range h.hi {
		h.eng.Scale(rowOf(x, t, width), factors[t])
	}
}

// decayKeys sets h.wk to the keys, each scaled by the decay from its position to the last computed row.
func (h *deltaHead) decayKeys() {
	copy(h.wk, h.k)
	h.scaleRows(h.wk, h.latest[1:], h.keyWidth)
}

// advance updates the state h.s from the start of the chunk to its end.
func (h *deltaHead) advance() {
	h.decayKeys()
	h.eng.Scale(h.s, h.latest[0])
	h.eng.Gemm(h.s, h.wk, h.u, tensor.Gemm{M: h.keyWidth, N: h.valueWidth, K: h.hi, TransA: true, Accumulate: true})
}
