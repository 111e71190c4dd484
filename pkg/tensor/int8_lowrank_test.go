package tensor

import (
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
)

// newLowRank returns a random update for the product g.
func newLowRank(g Gemm, rank int) *LowRank {
	return &LowRank{Rank: rank, Scale: 0.7, Down: normals(4, g.K*rank), Up: normals(5, g.N*rank), H: f32(g.M * rank)}
}

func TestLowRankMatchesSeparateProducts(t *testing.T) {
	eachInt8Variant(t, func(t *testing.T, e *Engine) {
		small := *e.k.int8
		small.slabBytes, small.minRows = 1, 55
		e.k.int8 = &small

		// The cases have several slabs, a narrow product with Down, no outliers, and too few rows to fuse the update.
		for _, c := range []struct {
			rows, rank int
			outliers   bool
		}{{107, 16, true}, {56, 3, true}, {55, 19, false}, {5, 16, true}} {
			l := outlierLayerOf(e, c.rows)
			l.forward.Bias, l.forward.Act = l.w[:l.forward.N], ActReLU
			for i, g := range []Gemm{l.forward, l.backward} {
				a, product, u := [][]float32{l.x, l.dy}[i], l.products[i], newLowRank(g, c.rank)
				if !c.outliers {
					g.Outliers = nil
				}

				want, wantH := f32(g.M*g.N), f32(len(u.H))
				product(want, a, g)
				separate := slices.Clone(want)
				e.Gemm(wantH, a, u.Down, Gemm{M: g.M, N: u.Rank, K: g.K, TransB: g.TransB})
				e.Scale(wantH, u.Scale)
				e.Gemm(want, wantH, u.Up, Gemm{M: g.M, N: g.N, K: u.Rank, TransB: g.TransB, Accumulate: true})

				g.LowRank = u
				check := func(how string, got []float32) {
					if !slices.Equal(got, want) {
						t.Errorf("%+v, TransB %v: C differs %s", c, g.TransB, how)
					}
					if !slices.Equal(u.H, wantH) {
						t.Errorf("%+v, TransB %v: H differs %s", c, g.TransB, how)
					}
					clear(got)
				}
				e.AddLowRank(separate, a, g)
				check("with AddLowRank", separate)

				got := f32(len(want))
				clear(u.H)
				product(got, a, g)
				check("in the int8 product", got)

				u.Down = nil
				product(got, a, g)
				check("if H is given", got)
			}
		}
	})
}

func TestLowRankAllocatesNothing(t *testing.T) {
	l := outlierLayerOf(int8Engine(t, "", nil, 2), 50)
	l.forward.LowRank = newLowRank(l.forward, 16)
	if n := alloctest.PerRun(5, func() { l.products[0](l.dy, l.x, l.forward) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
