package tensor

// thin reports whether the gradient is so thin that a lane with the given number of rows is memory-bound on its one
// wide operand. This is typical of LoRA gradients.
func (p *laneProduct) thin(k *kernels, rows int) bool {
	return min(p.m, p.n) <= k.thinSide && max(p.m, p.n) >= k.thinWidth && rows >= 4*k.thinDepth
}

// thinLane adds a block of one lane's gradient, for a gradient with one very short side. It sums in float32 and
// quantizes the result afterwards.
func (p *laneProduct) thinLane(w *worker, g laneGroup, rows, cols interval) {
	for i := rows.from; i < rows.to; i += w.k.sharedN {
		for j := cols.from; j < cols.to; j += w.k.sharedN {
			m, n := min(w.k.sharedN, rows.to-i), min(w.k.sharedN, cols.to-j)
			block, top := &w.product, &w.tops[g.from*laneWidth]
			w.sum = grow(w.sum, m*n)
			*block = p.view(g)
			block.m, block.n, block.a, block.b, block.c, block.cRow = m, n, block.a[i:], block.b[j:], w.sum, n
			w.computeStrips(block)
			if n == p.n {
				m, n = 1, m*n
			}
			for r := range m {
				*top = w.quantize(g.c[(i+r)*p.n+j:][:n], w.sum[r*n:][:n], p.dst.Scale, *top)
			}
		}
	}
}

// computeStrips computes a memory-bound product, and modifies p in doing so. It makes the wider operand B and reads it
// a few whole rows at a time. Hardware prefetchers can follow that pattern, whereas they cannot follow a narrow panel
// down all rows.
func (w *worker) computeStrips(p *product) {
	if p.m > p.n {
		w.spare = grow(w.spare, p.m*p.n)
		*p = p.swap(w.spare)
	}
	a, b, depth := p.a, p.b, p.k
	for k := 0; k < depth; k += w.k.thinDepth {
		p.a, p.b, p.k, p.load = a[k*p.aCol:], b[k*p.bRow:], min(w.k.thinDepth, depth-k), k > 0
		w.multiply(p, 0, p.m, 0, p.n)
	}
	if p.to != nil {
		w.turnC(p, 0, p.m, 0, p.n)
	}
}
