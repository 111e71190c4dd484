package tensor

import "math"

// split cuts a C of m by n into a grid of parts, one for each thread.
type split struct {
	m, n       int
	rows, cols int // of a part
	across     int // parts side by side
}

// part returns the rows i0 to i1 and the columns j0 to j1 of part i.
func (s *split) part(i int) (i0, i1, j0, j1 int) {
	if i > 0 { // a division takes as long as a small product
		i0, j0 = i/s.across*s.rows, i%s.across*s.cols
	}
	return i0, min(i0+s.rows, s.m), j0, min(j0+s.cols, s.n)
}

// parts cuts the product for threads and returns the number of parts. It chooses the grid whose
// largest part is done first. Parts side by side each read the same rows of A, and parts below each
// other the same columns of B, so an operand that must be transposed is rather cut than shared.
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
		down = min(parts/across, most) // as many as fit beside these
		rows, cols := blocksOf(p.m, down), blocksOf(panels, across)*unit
		if cost := rows*cols + rows*readCost(p.aCol) + cols*readCost(p.bCol); cost < best {
			best, p.split.rows, p.split.cols = cost, rows, cols
		}
	}
	p.split.across = blocksOf(p.n, p.split.cols)
	return p.split.across * blocksOf(p.m, p.split.rows)
}

// readCost returns how many multiply-adds take as long as fetching an element of an operand from
// a shared cache. If the elements of its rows lie more than 1 apart, it is also transposed.
func readCost(step int) int {
	if step == 1 {
		return 8
	}
	return 16
}
