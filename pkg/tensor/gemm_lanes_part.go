package tensor

import (
	"math"
	"unsafe"
)

// laneProduct computes GemmLanes for an integer gradient. Each output tile loops over the lanes (slices of the batch),
// and converts each lane's float32 sums to integers while they are still in registers.
type laneProduct struct {
	a, b []float32 // a and b start at the first row of the first lane.
	dst  laneAdder
	// fine is a zeroed buffer that holds one lane's integer gradient before stochastic rounding. It is nil without
	// stochastic rounding.
	fine  []int32
	m, n  int
	rows  int   // rows is the total number of rows in all lanes.
	sizes []int // sizes holds the number of rows in each lane.

	split split
}

// parts splits the product among the threads and returns the number of parts.
func (p *laneProduct) parts(k *kernels, threads int) int {
	all := p.view(laneGroup{rows: p.rows})
	n := all.parts(k, threads)
	p.split = all.split
	return n
}

// view returns the matrix product Aᵀ·B over the rows of the lane group g. The caller must set its destination C.
func (p *laneProduct) view(g laneGroup) product {
	return product{m: p.m, n: p.n, k: g.rows, a: p.a[g.first*p.m:], b: p.b[g.first*p.n:], aRow: 1, aCol: p.m, bRow: p.n, bCol: 1}
}

func (p *laneProduct) part(w *worker, i int) {
	i0, i1, j0, j1 := p.split.part(i)
	for l := 0; l < len(p.sizes); {
		g := p.group(l, w.k.laneDepth)
		switch {
		case p.thin(w.k, p.sizes[l]):
			g.to, g.rows = l+1, p.sizes[l]
			p.thinLane(w, g, interval{i0, i1}, interval{j0, j1})
		case g.to == l+1 && g.rows > w.k.longLane:
			p.longLane(w, g, i0, i1, j0, j1)
		default:
			p.lanesOf(w, g, i0, i1, j0, j1)
		}
		if p.fine != nil {
			p.round(w, l, interval{i0, i1}, interval{j0, j1})
		}
		l = g.to
	}
}

// round stochastically rounds a block of one lane's gradient and adds it to dst. It runs right after the block was
// computed, while the block is still in the caches.
func (p *laneProduct) round(w *worker, lane int, rows, cols interval) {
	r, n, count := p.dst.rounder(lane), cols.len(), rows.len()
	if n == p.n {
		n, count = n*count, 1
	}
	for i := range count {
		at := (rows.from+i)*p.n + cols.from
		r.round(w, at, p.dst.Int[at:], p.fine[at:][:n])
	}
}

// laneGroup is a range of consecutive lanes (slices of the batch) that one kernel call processes together.
type laneGroup struct {
	from, to    int     // The group has the lanes [from, to).
	first, rows int     // first is the group's first row in A and B, and rows is its number of rows.
	c           []int32 // c is the buffer to which the group's integer gradients are added.
}

// group returns the next group of consecutive lanes (slices of the batch) to process together, starting with the given
// lane. The second argument limits their total number of rows, unless the first lane alone has more.
//
// Larger groups read and write the gradient less often, while smaller groups let more rows of the gradient fit in a
// cache block. With stochastic rounding, every lane forms its own group.
func (p *laneProduct) group(lane, depth int) laneGroup {
	g := laneGroup{from: lane, to: lane + 1, rows: p.sizes[lane], c: p.dst.Int}
	for _, n := range p.sizes[:lane] {
		g.first += n
	}
	if r := p.dst.Round; r != nil {
		g.c = p.fine
		if r.Deferred != nil {
			g.c = r.Deferred[lane]
		}
		return g
	}
	for g.to < len(p.sizes) && g.rows+p.sizes[g.to] <= depth {
		g.rows += p.sizes[g.to]
		g.to++
	}
	return g
}

// lanesOf computes the rows [i0, i1) and columns [j0, j1) of the gradient for each lane in g, and adds the quantized
// results to g.c.
func (p *laneProduct) lanesOf(w *worker, g laneGroup, i0, i1, j0, j1 int) {
	if g.rows == 0 {
		return
	}
	cols := max(w.k.laneB/g.rows/w.k.panel(), 1) * w.k.panel()
	heights := w.k.blocksOfRows(i1-i0, w.k.laneA/g.rows)
	view := &w.product
	*view = p.view(g)
	view.c = floats(g.c)
	w.t.k = g.rows
	w.t.laneSize, w.t.lanes, w.t.laneMax = unsafe.Pointer(&p.sizes[g.from]), g.to-g.from, unsafe.Pointer(&w.tops[g.from*laneWidth])
	direct := i1-i0 <= 2*w.k.rows // With so few rows, packing B does not pay off.
	if direct {
		cols = p.n
	}
	for j := j0; j < j1; j += cols {
		n := min(cols, j1-j)
		if !direct {
			w.packB(view, 0, g.rows, j, j+n)
		}
		for h := range heights {
			from, rows := w.k.blockOf(i1-i0, h, heights)
			w.laneBlock(p, view, i0+from, rows, j, n, direct)
		}
	}
}

// longLane adds the gradient of a lane (slice of the batch) that has too many rows for its operands to stay in the
// caches. It computes float32 blocks of the gradient as Gemm does, blocking along the inner dimension, and quantizes
// each block afterwards.
func (p *laneProduct) longLane(w *worker, g laneGroup, i0, i1, j0, j1 int) {
	block, top := &w.product, &w.tops[g.from*laneWidth]
	for j := j0; j < j1; j += w.k.sharedN {
		for i := i0; i < i1; i += w.k.blockRows {
			rows, cols := min(w.k.blockRows, i1-i), min(w.k.sharedN, j1-j)
			step := w.k.streamStep(cols)
			w.sum = grow(w.sum, rows*step)
			*block = p.view(g)
			block.m, block.n, block.a, block.b, block.c, block.cRow = rows, cols, block.a[i:], block.b[j:], w.sum, step
			w.computeAll(block, block.betterSwapped(w.k))
			for r := range rows {
				*top = w.quantize(g.c[(i+r)*p.n+j:][:cols], w.sum[r*step:][:cols], p.dst.Scale, *top)
			}
		}
	}
}

// laneBlock computes one block of rows of the gradient Aᵀ·B, with kernels that convert their sums to integers. If the
// boolean argument is true, it reads B in place instead of from the packed copy.
func (w *worker) laneBlock(p *laneProduct, view *product, i, rows, j, cols int, direct bool) {
	t := &w.t
	src := w.packA(view, i, rows, 0)
	view.cRow, t.cRow = p.n, uintptr(4*p.n)
	t.abs, t.scale = 1<<31-1, uint64(math.Float32bits(p.dst.Scale))
	for at := 0; at < cols; at += w.k.panel() {
		vecs := w.width(min(w.k.panel(), cols-at))
		switch {
		case direct && t.mask == nil:
			t.bRow, t.b = uintptr(4*p.n), pointer(view.b, j+at)
		case direct:
			w.packB(view, 0, t.k, j+at, j+cols)
			w.setB(view, 0, vecs, 0, 0)
		default:
			w.setB(view, at, vecs, 0, 0)
			w.aheadEvenly(w.b[:cols*t.k], (at+w.k.panel())*t.k, rows)
		}
		w.tiles(view, src, w.k.lane[vecs-1], i, rows, j+at, false)
	}
	w.ahead(nil, 0, 0, 0)
}

// gemmLanes implements GemmLanes for an integer gradient.
func (e *Engine) gemmLanes(dst *Grad, a, b []float32, m, n int, rows []int) {
	lanes := len(rows) - 1
	p := &e.laneProduct
	*p = laneProduct{a: a[rows[0]*m:], b: b[rows[0]*n:], dst: e.adder(dst), m: m, n: n, rows: rows[lanes] - rows[0], sizes: p.sizes[:0]}
	if p.rows == 0 || m*n == 0 {
		return
	}
	for i := range lanes {
		p.sizes = append(p.sizes, rows[i+1]-rows[i])
	}
	switch parts := p.parts(e.k, e.threads); {
	case e.divideLanes(p, rows):
	case dst.Round != nil && dst.Round.Deferred == nil:
		p.fine = integers(e.zeros.take(m * n))
		e.runLanes(p, parts, dst.Max[:lanes])
		e.zeros.giveBack()
	default:
		e.runLanes(p, parts, dst.Max[:lanes])
	}
	*p = laneProduct{sizes: p.sizes}
}
