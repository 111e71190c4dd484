package optim

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// Symmetric computes a symmetric product C (n, n) as tensor.Tasks. Stripes of rows are computed up to the end of
// their square on the diagonal, and what lies left of that square is mirrored. A task is a tile of a stripe.
// The tiles depend on the threads, and the result only on the stripes.
type Symmetric struct {
	n, stripe  int
	rows, cols int // of a tile; multiples of tileUnit
	tiles      int
	mirror     []float32 // as large as all that is mirrored

	c, a, b []float32
	g       tensor.Gemm
}

// tileUnit divides the sides of stripes and tiles.
const tileUnit = 32

// tile is some rows and columns of C. Its stripe begins at row top, and its memory at mirror[at].
type tile struct{ top, row, rows, col, cols, at int }

// divide chooses tiles for the threads.
func (s *Symmetric) divide(n, stripe, threads int, mirror []float32) {
	*s = Symmetric{n: n, stripe: stripe, rows: stripe, cols: (n + tileUnit - 1) / tileUnit * tileUnit, mirror: mirror}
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
				t.at += t.rows * t.col
				return t, 0
			}
			tiles, t.at = tiles+across, t.at+t.rows*t.top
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
	half := (min(t.col+t.cols, t.top) - t.col) / 2 // the tile's memory holds half of it twice
	for i := 0; i < 2 && half > 0; i++ {
		col, left, above := t.col+i*half, s.mirror[t.at:][:t.rows*half], s.mirror[t.at+t.rows*half:][:t.rows*half]
		eng.CopyStrided(tensor.Strided{X: left, Step: half}, tensor.Strided{X: s.c[t.row*s.n+col:], Step: s.n}, t.rows, half)
		eng.Transpose(above, left, t.rows, half)
		eng.CopyStrided(tensor.Strided{X: s.c[col*s.n+t.row:], Step: s.n}, tensor.Strided{X: above, Step: t.rows}, half, t.rows)
	}
}
