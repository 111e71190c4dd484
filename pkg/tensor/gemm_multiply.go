package tensor

// compute computes the rows [i0, i1) and columns [j0, j1) of the product C = A·B. If p was rewritten as the transposed
// product Cᵀ = Bᵀ·Aᵀ, it also transposes that block back into the caller's matrix.
func (w *worker) compute(p *product, i0, i1, j0, j1 int) {
	w.multiply(p, i0, i1, j0, j1)
	if p.to != nil {
		w.turnC(p, i0, i1, j0, j1)
	}
}

// computeAll computes the whole matrix product p on the calling thread. If the boolean argument is true, it overwrites
// p with the transposed product Cᵀ = Bᵀ·Aᵀ and computes that instead, with the same result.
func (w *worker) computeAll(p *product, swap bool) {
	if swap {
		w.spare = grow(w.spare, p.m*p.n)
		*p = p.swap(w.spare)
	}
	w.compute(p, 0, p.m, 0, p.n)
}

// multiply computes the rows [i0, i1) and columns [j0, j1) of C, using the fastest code path for that size. The choice
// of path does not affect the result.
func (w *worker) multiply(p *product, i0, i1, j0, j1 int) {
	w.t.cRow = uintptr(4 * p.cRow)
	rows := i1 - i0
	switch {
	case p.narrow:
		w.multiplyNarrow(p, nil, i0, i1, j0, j1)
	case p.held(w.k, rows, j1-j0):
		w.multiplyHeld(p, i0, i1, j0, j1)
	case p.transposed(w.k, rows) && p.bf16 != nil:
		w.multiplyTransposedBF16(p, i0, i1, j0, j1)
	case p.transposed(w.k, rows):
		w.multiplyTransposed(p, i0, i1, j0, j1)
	case p.shallow(w.k, rows):
		w.multiplyShallow(p, i0, i1, j0, j1)
	case p.direct(w.k, rows) && j1-j0 >= w.k.panel():
		w.multiplyInPlace(p, i0, i1, j0, j1)
	case p.many(w.k, rows):
		w.multiplyMany(p, i0, i1, j0, j1)
	default:
		w.multiplyBlocks(p, i0, i1, j0, j1)
	}
	w.ahead(nil, 0, 0, 0)
	p.activate(w, i0, i1, j0, j1)
}

// blocksOf returns the number of blocks of at most size elements that are needed to cover n elements. The result is at
// least 1.
func blocksOf(n, size int) int {
	if n <= size { // Skip the division in the common case, because it takes as long as a small matrix product.
		return 1
	}
	return (n + size - 1) / size
}

// depth sets up the kernel arguments for block b of a matrix product's inner dimension, which is split into the given
// number of blocks. It returns the block's first index along that dimension, and whether it is the last block.
func (w *worker) depth(p *product, b, blocks int) (k0 int, last bool) {
	k0, last = p.k*b/blocks, b == blocks-1
	w.t.k = p.k*(b+1)/blocks - k0
	w.t.load, w.t.relu = flag(p.load || b > 0), flag(p.relu && last)
	return k0, last
}

func flag(b bool) int {
	if b {
		return 1
	}
	return 0
}

// ahead makes the next kernel calls issue n prefetches while they compute, each for one row of a panel. The first row
// starts at s[from], and the rows are step elements apart.
func (w *worker) ahead(s []float32, from, n, step int) {
	t := &w.t
	t.aheadAddr, t.aheadStep, t.aheadLeft = pointer(s, from), uintptr(4*step), n
	if t.aheadAddr == nil {
		t.aheadLeft = 0
	}
}

// aheadEvenly prefetches the panel of B that starts at s[from], spreading the prefetches evenly over all tiles for the
// given number of rows. A burst of prefetches from memory would occupy the L1 fill buffers, which the kernels need to
// load their operands from L2.
func (w *worker) aheadEvenly(s []float32, from, rows int) {
	panel, tiles := w.k.panel(), groups(rows, w.k.rows)
	// Count the prefetches that are available for the right matrix. Each tile first spends some on its own rows of the
	// result, so subtract those.
	times := max(tiles[0].panels, tiles[1].panels) * (w.t.k/tileSteps - w.k.rows)
	step := panel
	if times > w.t.k {
		step = blocksOf(w.t.k*panel, times)
	}
	w.ahead(s, from, w.t.k*panel/step, step)
}

// tileSteps is the number of steps of k that a matrix product kernel computes between two prefetches.
const tileSteps = 4

// group is a run of panels of the left matrix A that have the same height. A panel is the set of rows that a kernel
// computes at once. The fields are the group's first row within a block of A, the height of each panel, and the number
// of panels.
type group struct{ first, rows, panels int }

// groups splits a number of matrix rows into panels, as evenly as possible. A panel is the set of rows that a kernel
// computes at once, and the second argument is its maximum height. The first group holds the taller panels, and the
// second holds the panels that have one row fewer.
func groups(rows, most int) [2]group {
	high, few := heights(rows, most)
	return [2]group{{0, high, few}, {few * high, high - 1, blocksOf(rows, most) - few}}
}

// blockOf splits the given number of rows into blocks that consist of whole row panels. It returns the first row and
// the number of rows of block b.
func (k *kernels) blockOf(rows, b, blocks int) (from, n int) {
	if blocks == 1 {
		return 0, rows
	}
	panels := blocksOf(rows, k.rows)
	from = panels * b / blocks * k.rows
	return from, min(panels*(b+1)/blocks*k.rows, rows) - from
}

// blocksOfRows returns the number of blocks into which blockOf must split a matrix's rows, so that no block is taller
// than the second argument. However, a block may always hold one panel (the rows that a kernel computes at once), even
// if that exceeds the limit.
func (k *kernels) blocksOfRows(rows, high int) int {
	if rows <= high {
		return 1
	}
	return blocksOf(blocksOf(rows, k.rows), max(high/k.rows, 1))
}

// heights splits the given number of rows into panels, which are the sets of rows that a kernel computes at once. It
// splits them as evenly as possible, and the second argument is the maximum height of a panel. It returns the height of
// the taller panels and their number. All other panels have one row fewer.
func heights(rows, most int) (high, few int) {
	if rows <= most {
		return rows, 1
	}
	panels := blocksOf(rows, most)
	high = blocksOf(rows, panels)
	return high, rows - panels*(high-1)
}
