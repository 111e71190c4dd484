package layer

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// deltaGradients holds the gradients of the delta rule's intermediate results, for one chunk of sequence positions.
// Each field is the gradient of the deltaHead field of the same name.
type deltaGradients struct {
	s []float32 // s starts as the gradient of the state after the chunk, and ends as the gradient of the state before it.
	// q and k are the gradients of the normalized queries and keys. Both have the shape (chunk size, key width).
	q, k []float32
	// e is the gradient of the errors that the delta rule corrects, with the shape (chunk size, value width). It
	// initially holds the gradient of the state updates, deltaHead.u.
	e []float32
	// a and b are the gradients of the key-key scores and of the query-key scores. Both have the shape (chunk size,
	// chunk size).
	a, b []float32
	// g and beta are the gradients of each position's log decay and update strength. g initially holds the gradient of
	// the logarithm of the cumulative decay γ.
	g, beta []float32
	ones    []float32 // ones is a row of ones, as long as a key. It serves as the weight of the L2 normalization.
}

// backward computes the gradients of one head. It first recomputes the state at the start of each chunk, and then
// backpropagates through the chunks from last to first.
func (h *deltaHead) backward() {
	const c = deltaChunk
	var d deltaGradients
	h.take(len(h.s), &d.s)
	h.take(c*h.keyWidth, &d.q, &d.k)
	h.take(c*h.valueWidth, &d.e)
	h.take(c*c, &d.a, &d.b)
	h.take(c, &d.g, &d.beta)
	h.take(h.keyWidth, &d.ones)
	h.eng.Fill(d.ones, 1)
	clear(d.s)
	last, states := (h.n-1)/c, h.free
	for i := range last + 1 {
		copy(rowOf(states, i, len(h.s)), h.s)
		if i < last {
			h.seek(i * c)
			h.write()
			h.advance()
		}
	}
	for i := last; i >= 0; i-- {
		h.s = rowOf(states, i, len(h.s))
		h.seek(i * c)
		h.write()
		h.read()
		h.backValues(&d)
		h.backNextState(&d)
		h.backScores(&d)
		h.backState(&d)
		h.backGates(&d)
		h.backNorm(operandQ, d.q, h.q, h.qRoot, d.ones)
		h.backNorm(operandK, d.k, h.k, h.kRoot, d.ones)
	}
}

// backValues starts the backward pass of one chunk. It loads the output gradient into h.y, and computes the gradients
// of the errors e, the values v and the update strengths β (see deltaHead).
func (h *deltaHead) backValues(d *deltaGradients) {
	const c = deltaChunk
	m, w := h.hi, h.valueWidth
	h.eng.CopyStrided(h.dense(h.y, w), h.output(h.p.DY()), m, w)
	h.eng.Scale(h.y[:m*w], h.scale())
	h.decayKeys()
	h.eng.Gemm(d.e, h.b, h.y, tensor.Gemm{M: m, N: w, K: m, TransA: true, Lda: c})
	h.eng.Gemm(d.e, h.wk, d.s, tensor.Gemm{M: m, N: w, K: h.keyWidth, Accumulate: true})
	h.eng.Transpose(d.a, h.a, c, c)
	for t := m - 1; t >= 0; t-- {
		de := rowOf(d.e, t, w)
		if t < m-1 {
			h.eng.Gemm(de, d.a[t*c+t+1:], d.e[(t+1)*w:], tensor.Gemm{M: 1, N: w, K: m - 1 - t, Accumulate: true})
		}
		d.beta[t] = h.eng.Dot(de, rowOf(h.e, t, w))
		h.eng.Scale(de, h.beta[t])
	}
	if dx := h.p.DX(deltaQKV); dx != nil {
		h.eng.CopyStrided(h.operand(dx, operandV), h.dense(d.e, w), m, w)
	}
}

// backNextState initializes the gradients of the keys and of the log cumulative decay, log γ. It sets them to the
// contributions that flow back from the recurrent state after the chunk.
func (h *deltaHead) backNextState(d *deltaGradients) {
	m, w := h.hi, h.keyWidth
	h.eng.Gemm(d.k, h.u, d.s, tensor.Gemm{M: m, N: w, K: h.valueWidth, TransB: true})
	h.scaleRows(d.k, h.latest[1:], w)
	d.g[m-1] = float32(h.latest[0] * h.eng.Dot(d.s, h.s))
	for t := range m - 1 {
		x := h.eng.Dot(rowOf(d.k, t, w), rowOf(h.k, t, w))
		d.g[t] = -x
		d.g[m-1] += x
	}
}

// backScores backpropagates through the key-key scores A and the query-key scores B (see deltaHead). It computes their
// contributions to the gradients of the queries, the keys and the log cumulative decay, log γ.
func (h *deltaHead) backScores(d *deltaGradients) {
	const c = deltaChunk
	m := h.hi
	scores := tensor.Gemm{M: m, N: c, K: h.valueWidth, TransB: true}
	h.eng.Gemm(d.a, d.e, h.u, scores)
	h.eng.Gemm(d.b, h.y, h.u, scores)
	for t := range m {
		da, db, a, b := rowOf(d.a, t, c), rowOf(d.b, t, c), rowOf(h.a, t, c), rowOf(h.b, t, c)
		var sum float32
		for j := range t {
			x := float32(da[j]*a[j]) + float32(db[j]*b[j])
			sum += x
			d.g[j] -= x
		}
		d.g[t] += sum
		clear(da[t:])
	}
	h.eng.Mul(d.a[:m*c], d.a[:m*c], h.d[:m*c])
	h.eng.Scale(d.a[:m*c], -1)
	h.eng.Mul(d.b[:m*c], d.b[:m*c], h.d[:m*c])
	g := tensor.Gemm{M: m, N: h.keyWidth, K: m, Lda: c}
	h.eng.Gemm(d.q, d.b, h.k, g)
	g.Accumulate = true
	h.eng.Gemm(d.k, d.a, h.k, g)
	g.TransA = true
	h.eng.Gemm(d.k, d.a, h.k, g)
	h.eng.Gemm(d.k, d.b, h.q, g)
}

// backState backpropagates through the products of the queries and of the keys with the recurrent state. It also
// updates d.s to be the gradient of the state at the start of the chunk.
func (h *deltaHead) backState(d *deltaGradients) {
	m, w := h.hi, h.valueWidth
	for t := range m {
		dqS, dkS := rowOf(h.y, t, w), rowOf(d.e, t, w)
		h.eng.Scale(dqS, h.gamma[t])
		h.eng.Scale(dkS, -h.gamma[t])
		d.g[t] += h.eng.Dot(dqS, rowOf(h.qS, t, w)) + h.eng.Dot(dkS, rowOf(h.kS, t, w))
	}
	g := tensor.Gemm{M: m, N: h.keyWidth, K: w, TransB: true, Accumulate: true}
	h.eng.Gemm(d.q, h.y, h.s, g)
	h.eng.Gemm(d.k, d.e, h.s, g)
	h.eng.Scale(d.s, h.latest[0])
	g = tensor.Gemm{M: h.keyWidth, N: w, K: m, TransA: true, Accumulate: true}
	h.eng.Gemm(d.s, h.q, h.y, g)
	h.eng.Gemm(d.s, h.k, d.e, g)
}

// backGates computes the gradients of the layer's two gate inputs: a, which controls the decay, and b, which controls
// the update strength. It also stores each position's contribution to the gradients of the parameters A_log and
// dt_bias.
func (h *deltaHead) backGates(d *deltaGradients) {
	da, db, slope := h.p.DX(deltaA), h.p.DX(deltaB), h.z[:h.hi]
	h.eng.ActForward(slope, slope, tensor.ActSigmoid)
	var dg float32
	for t := h.hi - 1; t >= 0; t-- {
		dg += d.g[t]
		i := h.gate(t)
		h.dRate[i], h.dBias[i] = dg*h.g[t], -dg*h.rate*slope[t]
		if da != nil {
			da[i] = h.dBias[i]
		}
		if db != nil {
			db[i] = d.beta[t] * h.beta[t] * (1 - h.beta[t])
		}
	}
}

// backNorm backpropagates through the L2 normalization of the queries or keys, and adds the result to the gradient of
// the layer's first input.
func (h *deltaHead) backNorm(which int, dy, x, root, ones []float32) {
	if dx := h.p.DX(deltaQKV); dx != nil {
		h.eng.RowRootNormBackward(h.raw, dy, x, root, ones, h.norm(), false)
		h.eng.AddStrided(h.operand(dx, which), h.dense(h.raw, h.keyWidth), h.hi, h.keyWidth)
	}
}
