package tensor

// thin reports whether the gradient of a lane (slice of the batch) with the given number of rows is memory-bound. That
// happens if one side of the gradient matrix is very short, as in LoRA, so that most of the time goes into reading the
// wider operand.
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

// thinColumns is the number of columns that computeStrips multiplies between two bursts of prefetches. A burst is then
// short enough that the processor can go on computing while it is in flight.
const thinColumns = 96

// computeStrips computes a memory-bound matrix product, and modifies p in doing so. If necessary, it swaps the operands
// so that the wider one is on the right. It then reads that operand in strips of a few whole rows. While it multiplies
// one strip, it prefetches the next, which may already belong to the following lane.
func (w *worker) computeStrips(p *product) {
	if p.m > p.n {
		w.spare = grow(w.spare, p.m*p.n)
		*p = p.swap(w.spare)
	}
	a, b, depth, pieces := p.a, p.b, p.k, blocksOf(p.n, thinColumns)
	for k := 0; k < depth; k += w.k.thinDepth {
		p.a, p.b, p.k, p.load = a[k*p.aCol:], b[k*p.bRow:], min(w.k.thinDepth, depth-k), k > 0
		next := interval{p.k, p.k + w.k.thinDepth}
		for i := range pieces {
			w.prefetchRows(Strided{p.b, p.bRow}, next.piece(i, pieces), p.n)
			w.multiply(p, 0, p.m, i*thinColumns, min((i+1)*thinColumns, p.n))
		}
	}
	if p.to != nil {
		w.turnC(p, 0, p.m, 0, p.n)
	}
}

// prefetchRows starts to load the first n elements of some rows of x into L2. It skips rows that x does not have.
func (w *worker) prefetchRows(x Strided, rows interval, n int) {
	for r := rows.from; r < rows.to && r*x.Step < len(x.X) && w.k.prefetch != nil; r++ {
		w.p.src, w.p.n = pointer(x.X, r*x.Step), n
		w.k.prefetch(&w.p)
	}
}
