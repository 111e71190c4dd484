package tensor

import "math"

// split divides an m x n result matrix into a grid of blocks, one for each thread.
type split struct {
	m, n       int
	rows, cols int // rows and cols are the size of one block.
	across     int // across is the number of blocks in a row of the grid.
}

// part returns the rows i0 to i1 and the columns j0 to j1 of part i.
func (s *split) part(i int) (i0, i1, j0, j1 int) {
	if i > 0 { // Skip the division for the first part, because it takes as long as a small matrix product.
		i0, j0 = i/s.across*s.rows, i%s.across*s.cols
	}
	return i0, min(i0+s.rows, s.m), j0, min(j0+s.cols, s.n)
}

// parts splits C into a grid of blocks for the threads, and returns the number of blocks. It chooses the grid whose
// largest block has the lowest estimated cost.
//
// Blocks in the same grid row all read the same rows of A, and blocks in the same grid column all read the same columns
// of B. The cost model therefore prefers to split an operand that must be transposed, so that threads do not repeat
// that work.
func (p *product) parts(k *kernels, threads int) int {
	height, unit := p.m, k.panel()
	if p.transposed(k, p.m) {
		height, unit = height+transposedRows, transposedColumns
	}
	p.split = split{m: p.m, n: p.n, rows: p.m, cols: p.n, across: 1}
	parts, best := threadsFor(height*p.n*p.k, k.workPart, threads), math.MaxInt
	if parts == 1 {
		return 1
	}
	for down, most, panels := 1, min(parts, blocksOf(p.m, k.rows)), blocksOf(p.n, unit); down <= most; down++ {
		across := parts / down
		down = min(parts/across, most) // Use as many grid rows as the threads allow for this number of grid columns.
		rows, cols := blocksOf(p.m, down), blocksOf(panels, across)*unit
		if cost := rows*cols + rows*readCost(p.aCol) + cols*readCost(p.bCol); cost < best {
			best, p.split.rows, p.split.cols = cost, rows, cols
		}
	}
	p.split.across = blocksOf(p.n, p.split.cols)
	return p.split.across * blocksOf(p.m, p.split.rows)
}

// readCost returns the cost, in multiply-adds, of fetching one element of an operand from a shared cache. step is the
// distance between the elements of a row. If it is not 1, the operand must also be transposed, which doubles the cost.
func readCost(step int) int {
	if step == 1 {
		return 8
	}
	return 16
}
