package tensor

// thin returns whether a lane of that many rows mostly waits for one wide operand to come from memory, as for
// the gradients of LoRA.
func (p *laneProduct) thin(k *kernels, rows int) bool {
	return min(p.m, p.n) <= k.thinSide && max(p.m, p.n) >= k.thinWidth && rows >= 4*k.thinDepth
}

// thinLane adds a block of the product of a thin lane. It sums floats, and quantizes them afterwards.
func (p *laneProduct) thinLane(w *worker, g laneGroup, rows, cols interval) {
	for i := rows.from; i < rows.to; i += w.k.sharedN {
		for j := cols.from; j < cols.to; j += w.k.sharedN {
			m, n := min(w.k.sharedN, rows.to-i), min(w.k.sharedN, cols.to-j)
			block, top := &w.product, &w.tops[g.from*laneWidth]
			w.sum = grow(w.sum, m*n)
			*block = p.view(g)
			block.m, block.n, block.a, block.b, block.c, block.cRow = m, n, block.a[i:], block.b[j:], w.sum, n
			if w.computeStrips(block); n == p.n {
				m, n = 1, m*n
			}
			for r := range m {
				*top = w.quantize(g.c[(i+r)*p.n+j:][:n], w.sum[r*n:][:n], p.dst.Scale, *top)
			}
		}
	}
}

// computeStrips computes a product with its wider operand as B, and changes p. It reads B in strips of a few rows,
// which hardware prefetchers can follow. They cannot follow a panel down all rows.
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
