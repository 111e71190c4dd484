package tensor

// If a gradient is too small to keep all threads busy, the threads also divide the lanes (slices of the batch). Each
// lane's gradient is then computed in its own float32 buffer, and a second job quantizes these buffers and adds them
// up.

// maxLaneSums is the maximum total number of floats in the per-lane gradient buffers.
const maxLaneSums = 1 << 23

// zeroBuffer is a scratch buffer that is all zeros between uses. Its users clear it again as they consume it, while it
// is still in their caches.
type zeroBuffer struct {
	data []float32
	// taken is true while the buffer is in use. If it is still true at the start of the next use, the previous user
	// panicked and may not have cleared the buffer.
	taken bool
}

func (z *zeroBuffer) take(n int) []float32 {
	if z.taken {
		z.data = nil
	}
	z.data, z.taken = grow(z.data, n), true
	return z.data[:n]
}

func (z *zeroBuffer) giveBack() { z.taken = false }

// sumLanes quantizes the float32 gradients of several consecutive lanes (slices of the batch), and adds them to dst.
// The integer arguments are the index of the first lane and the number of lanes. The buffer that holds the gradients
// must have been taken from e.zeros. sumLanes clears it and gives it back.
func (e *Engine) sumLanes(dst *Grad, first, lanes int, gradients []float32) {
	s := &e.laneSums
	*s = laneSumJob{e.adder(dst), first, gradients, len(gradients) / lanes, threadsFor(len(gradients), e.k.eachPart, e.threads)}
	e.runLanes(s, s.parts, dst.Max[first:][:lanes])
	e.zeros.giveBack()
	*s = laneSumJob{}
}

// laneSumJob quantizes the float32 gradients of several lanes, adds them to dst, and clears them. Threads divide the
// elements.
type laneSumJob struct {
	dst         laneAdder
	first       int // first is the local index of the first lane.
	lanes       []float32
	size, parts int
}

func (s *laneSumJob) part(w *worker, i int) {
	run := interval{0, s.size}.alignedPiece(i, s.parts, sums)
	for lane := 0; lane*s.size < len(s.lanes); lane++ {
		for at := run.from; at < run.to; at += roundRun { // Work in chunks that stay in L1 until they are cleared.
			g, top := s.lanes[lane*s.size:][at:min(at+roundRun, run.to)], &w.tops[lane*laneWidth]
			*top = s.dst.add(w, s.first+lane, at, at, g, *top)
			clear(g)
		}
	}
}

// laneBlocks computes a separate float32 matrix product for each lane (slice of the batch) of a laneProduct. Each
// parallel part computes one block of one lane's product.
type laneBlocks struct {
	*laneProduct
	c      []float32 // c holds one float32 gradient matrix per lane, with the shape (lanes, m, n).
	bounds []int     // bounds holds the row boundaries of the lanes.
	split  split
	blocks int // blocks is the number of parallel parts per lane.
}

// divideLanes computes the gradient p with the lanes (slices of the batch) divided among the threads. It does so only
// if each thread then has to pack far less of the operands than if the threads divided the gradient matrix. That is the
// case for a gradient with one short side, such as that of a LoRA adapter. It reports whether it computed p.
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
