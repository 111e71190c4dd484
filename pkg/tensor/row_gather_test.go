package tensor

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// TestScatterAddEqualsDenseGradient compares ScatterAddLanes with adding the whole table for
// every lane. Rows repeat, and some straddle two runs of stochastic rounding.
func TestScatterAddEqualsDenseGradient(t *testing.T) {
	const dim, words = 1000, 21
	r, rows := rand.New(rand.NewPCG(1, 2)), []int{1, 12, 12, 30}
	dy, ids := make([]float32, 30*dim), make([]int32, 30)
	for i := range dy {
		dy[i], ids[i/dim] = float32(r.NormFloat64()), r.Int32N(words)
	}
	streams := []philox.Stream{philox.New(1, philox.Round, 0, 0, 0), {}, philox.New(1, philox.Round, 0, 0, 2)}
	for _, e := range engines(t, 2) {
		for _, round := range []*Rounding{nil, {Limit: 15, Base: 7, Streams: streams}} {
			grad := func() *Grad {
				return &Grad{Int: make([]int32, words*dim), Max: make([]float32, 3), Scale: 1 << 14, Round: round}
			}
			got, want := grad(), grad()
			e.ScatterAddLanes(got, dy, ids, dim, words*dim, rows)
			for lane := range 3 {
				table := make([]float32, words*dim)
				for i := rows[lane] * dim; i < rows[lane+1]*dim; i++ {
					table[int(ids[i/dim])*dim+i%dim] += dy[i]
				}
				e.AddLane(want, lane, table)
			}
			if !slices.Equal(got.Int, want.Int) || !slices.Equal(got.Max, want.Max) {
				t.Errorf("%s, rounding %v: the sparse and the dense gradient differ", e.ISA(), round != nil)
			}
			some := grad() // of all rows but the first that is looked up
			some.Rows = slices.Compact(slices.Sorted(slices.Values(ids[1:])))[1:]
			some.Int = some.Int[:len(some.Rows)*dim]
			e.ScatterAddLanes(some, dy, ids, dim, words*dim, rows)
			for i, id := range some.Rows {
				if !slices.Equal(some.Int[i*dim:][:dim], want.Int[int(id)*dim:][:dim]) {
					t.Errorf("%s, rounding %v: row %d differs with Grad.Rows", e.ISA(), round != nil, id)
				}
			}
		}
	}
}
