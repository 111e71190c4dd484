package tensor

import "math"

// LowRank describes an update of low rank to a matrix product, such as that of a LoRA adapter:
//
//	H  = Scale * A·Down      Down (K, Rank)      H (M, Rank)
//	C += H·Up                Up   (Rank, N)
//
// With Gemm.TransB, Down and Up are stored transposed, like B. A layer and its input gradient therefore use the same
// two matrices with their roles swapped.
type LowRank struct {
	Rank  int
	Scale float32
	// If Down is nil, H is an input, and Scale is not used.
	Down, Up, H []float32
}

// lowRankProducts describes the two products of g.LowRank. g.complete must already have been called.
func (g *Gemm) lowRankProducts() (down, up Gemm) {
	down = Gemm{M: g.M, N: g.LowRank.Rank, K: g.K, TransB: g.TransB, Lda: g.Lda}
	up = Gemm{M: g.M, N: g.N, K: g.LowRank.Rank, TransB: g.TransB, Ldc: g.Ldc, Accumulate: true}
	return down, up
}

// checkLowRank panics unless g.LowRank is valid. c and a must be cut to the elements that their matrices span.
func (g *Gemm) checkLowRank(op string, c, a []float32) {
	u := g.LowRank
	positive(op, u.Rank)
	need(op, "H", len(u.H), volume(op, g.M, u.Rank))
	need(op, "Up", len(u.Up), volume(op, g.N, u.Rank))
	h, up, down := u.H[:g.M*u.Rank], u.Up[:g.N*u.Rank], u.Down
	if down != nil {
		need(op, "Down", len(down), volume(op, g.K, u.Rank))
		down = down[:g.K*u.Rank]
		apart(op, h, a, down, up, g.Bias)
	}
	apart(op, c, a, h, down, up)
}

// AddLowRank adds g.LowRank to c, which holds the finished product that g describes. It is equivalent to Gemm and Scale
// for H, followed by Gemm with Accumulate. The int8 products add the update themselves, with bit-identical results. A
// must not be transposed.
func (e *Engine) AddLowRank(c, a []float32, g Gemm) {
	const op = "AddLowRank"
	if g.TransA || g.LowRank == nil {
		fail(op, "a must not be transposed, and LowRank must be set")
	}
	g.complete()
	sizeC, sizeA, _ := g.check(op, len(c), len(a), math.MaxInt)
	g.checkLowRank(op, c[:sizeC], a[:sizeA])
	e.addLowRank(c, a, &g)
}

func (e *Engine) addLowRank(c, a []float32, g *Gemm) {
	u := g.LowRank
	down, up := g.lowRankProducts()
	if u.Down != nil {
		e.Gemm(u.H, a, u.Down, down)
		e.Scale(u.H[:g.M*u.Rank], u.Scale)
	}
	e.Gemm(c, u.H, u.Up, up)
}

// lowRankJobs holds the two float32 products of the LowRank update of the running int8 product. As passes of their own,
// they would take most of their time to read A and C from memory. So, like the product of the outlier channels, they
// are computed in pieces: each thread multiplies the rows of A that it has just quantized, and adds to the tile of C
// that it has just written.
type lowRankJobs struct {
	down, up product // A product has no columns if it is not needed.
	scale    float32
	// transposed holds copies of Down and Up, if they are stored transposed.
	transposed [2][]float32
}

// setLowRank prepares the products of g.LowRank for an int8 product. The caller must call lowRankJobs.reset afterwards.
func (e *Engine) setLowRank(c, a []float32, g *Gemm) {
	s, u := &e.int8.lowRank, g.LowRank
	down, up := g.lowRankProducts()
	if u.Down != nil {
		e.setPiecewise(&s.down, u.H, a, u.Down, &down, &s.transposed[0])
	}
	e.setPiecewise(&s.up, c, u.H, u.Up, &up, &s.transposed[1])
	s.scale = u.Scale
}

func (s *lowRankJobs) reset() { s.down, s.up = product{}, product{} }

// lowRankPart is a view of the update for the slab of an int8 product that starts at the given row. Its methods count
// rows from there. They do nothing if the product has no update.
type lowRankPart struct {
	*lowRankJobs
	row int
}

// read computes some rows of H. It must be called after these rows of A have been quantized.
func (s *lowRankPart) read(w *worker, rows interval) {
	if rank := s.down.n; rank > 0 {
		from, to := s.row+rows.from, s.row+rows.to
		w.multiply(&s.down, from, to, 0, rank)
		h := s.down.c[from*rank : to*rank]
		w.scale(h, h, s.scale)
	}
}

// add adds the update to a finished tile of C.
func (s *lowRankPart) add(w *worker, rows, cols interval) {
	if s.up.n > 0 {
		w.multiply(&s.up, s.row+rows.from, s.row+rows.to, cols.from, cols.to)
	}
}
