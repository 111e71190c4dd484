package tensor

// If a gradient is too small for the threads, they also divide its lanes. Each lane then has floats of its own,
// which a second job quantizes and adds up.

// maxLaneSums bounds the floats of several lanes.
const maxLaneSums = 1 << 23

// zeroBuffer is memory that its users clear again while it is in their caches.
type zeroBuffer struct {
	data  []float32
	taken bool // a panic may have left it dirty
}

func (z *zeroBuffer) take(n int) []float32 {
	if z.taken {
		z.data = nil
	}
	z.data, z.taken = grow(z.data, n), true
	return z.data[:n]
}

func (z *zeroBuffer) giveBack() { z.taken = false }

// sumLanes adds the gradients of some lanes, from first on, to dst. It gives their memory back to e.zeros.
func (e *Engine) sumLanes(dst *Grad, first, lanes int, gradients []float32) {
	s := &e.laneSums
	*s = laneSumJob{e.adder(dst), first, gradients, len(gradients) / lanes, threadsFor(len(gradients), e.k.eachPart, e.threads)}
	e.runLanes(s, s.parts, dst.Max[first:][:lanes])
	e.zeros.giveBack()
	*s = laneSumJob{}
}

// laneSumJob adds the gradients of lanes to dst, and clears them. Its parts are runs of elements.
type laneSumJob struct {
	dst         laneAdder
	first       int // the local lane of the first
	lanes       []float32
	size, parts int
}

func (s *laneSumJob) part(w *worker, i int) {
	run := interval{0, s.size}.alignedPiece(i, s.parts, sums)
	for lane := 0; lane*s.size < len(s.lanes); lane++ {
		for at := run.from; at < run.to; at += roundRun { // which stays in L1
			g, top := s.lanes[lane*s.size:][at:min(at+roundRun, run.to)], &w.tops[lane*laneWidth]
			*top = s.dst.add(w, s.first+lane, at, at, g, *top)
			clear(g)
		}
	}
}

// laneBlocks computes the product of each lane of a laneProduct in floats. A part is a block of one lane.
type laneBlocks struct {
	*laneProduct
	c      []float32 // (lanes, m, n)
	bounds []int     // the rows of the lanes
	split  split
	blocks int // of a lane
}

// divideLanes computes p by lanes, if threads then copy far less of its operands. That is so for a narrow gradient,
// such as that of an adapter. It reports whether it did.
func (e *Engine) divideLanes(p *laneProduct, rows []int) bool {
	lanes, j := len(p.sizes), &e.laneBlocks
	if lanes < 2 || lanes > e.threads || lanes*p.m*p.n > maxLaneSums || p.m*p.n*p.rows < 2*e.k.workPart {
		return false
	}
	one := p.view(laneGroup{rows: pieceCount(p.rows, lanes)})
	blocks := one.parts(e.k, e.threads/lanes)
	whole := p.rows * (p.split.rows + min(p.split.cols, p.n))
	if divided := one.k*(one.split.rows+min(one.split.cols, p.n)) + 3*lanes*p.m*p.n/e.threads; 4*divided > 3*whole {
		return false
	}
	*j = laneBlocks{p, e.zeros.take(lanes * p.m * p.n), rows, one.split, blocks}
	e.pool.run(j, lanes*blocks)
	e.sumLanes(p.dst.Grad, 0, lanes, j.c)
	*j = laneBlocks{}
	return true
}

func (j *laneBlocks) part(w *worker, i int) {
	lane, block := i/j.blocks, &w.product
	if j.sizes[lane] == 0 {
		return
	}
	i0, i1, j0, j1 := j.split.part(i % j.blocks)
	*block = j.view(laneGroup{first: j.bounds[lane] - j.bounds[0], rows: j.sizes[lane]})
	block.m, block.n, block.a, block.b, block.c, block.cRow = i1-i0, j1-j0, block.a[i0:], block.b[j0:], j.c[(lane*j.m+i0)*j.n+j0:], j.n
	w.computeAll(block, block.betterSwapped(w.k))
}
