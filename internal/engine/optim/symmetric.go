package optim

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// Symmetric computes a matrix product C of shape (n, n) that is known to be symmetric, with little more than half the
// work. It divides C into horizontal stripes. Each stripe is computed up to the end of its square block on the
// diagonal, and the part to the left of that block is mirrored into the upper triangle.
//
// Symmetric implements tensor.Tasks, with one task per tile of a stripe. The tile size depends on the number of
// threads, but the result depends only on the stripes.
type Symmetric struct {
	n, stripe  int
	rows, cols int // rows and cols are the size of a tile. Both are multiples of tileUnit.
	tiles      int

	c, a, b []float32
	g       tensor.Gemm
}

// tileUnit is the granularity with which the result matrix is divided into stripes and tiles. Their nominal heights and
// widths are multiples of it.
const tileUnit = 32

// tile is a rectangular block of the result matrix. top is the first row of the stripe that contains it.
type tile struct{ top, row, rows, col, cols int }

// divide chooses the tile size for an (n, n) product. It shrinks the tiles until there are at least two per thread or
// they reach the minimum size.
func (s *Symmetric) divide(n, stripe, threads int) {
	*s = Symmetric{n: n, stripe: stripe, rows: stripe, cols: (n + tileUnit - 1) / tileUnit * tileUnit}
	half := func(side int) int { return (side/tileUnit + 1) / 2 * tileUnit }
	for _, s.tiles = s.tile(-1); threads > 1 && s.tiles < 2*threads && max(s.rows, s.cols) > tileUnit; _, s.tiles = s.tile(-1) {
		if s.cols >= s.rows {
			s.cols = half(s.cols)
		} else {
			s.rows = half(s.rows)
		}
	}
}

// tile returns the i-th tile of the result matrix. The tiles are numbered stripe by stripe, starting with the bottom
// stripe, which is the longest. If i is out of range, the second result is the total number of tiles.
func (s *Symmetric) tile(i int) (t tile, tiles int) {
	for t.top = (s.n - 1) / s.stripe * s.stripe; t.top >= 0; t.top -= s.stripe {
		end := min(t.top+s.stripe, s.n)
		// If only a few columns are left over, merge them into the last tile. In a tile of their own, they would be
		// computed by the kernel for narrow products, which sums in a different order.
		across := max((end+s.cols-tileUnit/2)/s.cols, 1)
		for t.row = t.top; t.row < end; t.row += s.rows {
			t.rows = min(s.rows, end-t.row)
			if i >= tiles && i < tiles+across {
				t.col, t.cols = (i-tiles)*s.cols, s.cols
				if i == tiles+across-1 {
					t.cols = end - t.col
				}
				return t, 0
			}
			tiles += across
		}
	}
	return t, tiles
}

// Traffic returns the number of bytes that the product moves, for the estimate in tensor.Engine.Traffic. It assumes
// that half of the data that tiles read repeatedly comes from a CPU cache.
func (s *Symmetric) Traffic() int {
	return 4 * (s.n*s.n + max(s.tiles*(s.rows+s.cols)/2, 2*s.n)*s.g.K)
}

// Run implements tensor.Tasks.
func (s *Symmetric) Run(eng *tensor.Engine, task int) {
	t, _ := s.tile(task)
	g, aStep, bStep := s.g, s.g.Lda, 1
	if g.TransA {
		aStep = 1
	}
	if g.TransB {
		bStep = g.Ldb
	}
	g.M, g.N, g.Ldc = t.rows, t.cols, s.n
	eng.Gemm(s.c[t.row*s.n+t.col:], s.a[t.row*aStep:], s.b[t.col*bStep:], g)

	if cols := min(t.col+t.cols, t.top) - t.col; cols > 0 {
		c := tensor.Strided{X: s.c, Step: s.n}
		eng.TransposeStrided(c.From(t.col*s.n+t.row), c.From(t.row*s.n+t.col), t.rows, cols)
	}
}
