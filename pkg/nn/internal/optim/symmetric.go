package optim

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// Symmetric computes a symmetric product C (n, n) as tensor.Tasks. Stripes of rows are computed up to the end of
// their square on the diagonal, and what lies left of that square is mirrored. A task is a tile of a stripe.
// The tiles depend on the threads, and the result only on the stripes.
type Symmetric struct {
	n, stripe  int
	rows, cols int // of a tile; multiples of tileUnit
	tiles      int

	c, a, b []float32
	g       tensor.Gemm
}

// tileUnit divides the sides of stripes and tiles.
const tileUnit = 32

// tile is some rows and columns of C. Its stripe begins at row top.
type tile struct{ top, row, rows, col, cols int }

// divide chooses tiles for the threads.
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

// tile returns tile i, where the longest stripe comes first. If there is none, it returns the number of tiles.
func (s *Symmetric) tile(i int) (t tile, tiles int) {
	for t.top = (s.n - 1) / s.stripe * s.stripe; t.top >= 0; t.top -= s.stripe {
		end := min(t.top+s.stripe, s.n)
		// A rest of few columns joins the last tile: alone it would be summed in another order.
		across := max((end+s.cols-tileUnit/2)/s.cols, 1)
		for t.row = t.top; t.row < end; t.row += s.rows {
			if t.rows = min(s.rows, end-t.row); i >= tiles && i < tiles+across {
				if t.col, t.cols = (i-tiles)*s.cols, s.cols; i == tiles+across-1 {
					t.cols = end - t.col
				}
				return t, 0
			}
			tiles += across
		}
	}
	return t, tiles
}

// Traffic returns the bytes of the product: see tensor.Engine.Traffic. Half of what tiles read again is in a cache.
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
