package tensor

import (
	"fmt"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// TestAddGemmMixedEqualsProductAndAdd uses sizes that leave partial tiles, and gaps between the rows of c.
func TestAddGemmMixedEqualsProductAndAdd(t *testing.T) {
	const rows, out, in = 29, 70, 300
	w, a, first := normals(1, out*in), normals(2, rows*in), normals(3, rows*(in+5))
	eachInt8Variant(t, func(t *testing.T, e *Engine) {
		for _, outliers := range []*Outliers{nil, {Channels: []int{0, 77, in - 1}}} {
			for _, g := range bothProducts(rows, out, in) {
				g.Outliers, g.Ldc = outliers, g.N+5
				if g.TransB {
					g.Bias = a
				}

				product, want, got := f32(len(first)), f32(len(first)), slices.Clone(first)
				e.GemmMixed(product, a, w, g)
				e.Add(want, first, product)
				e.AddGemmMixed(got, a, w, g)
				mustEqual(t, fmt.Sprintf("TransB %t, outliers %v", g.TransB, outliers), got, want)
			}
		}
	})
}

// TestGemmLanesMixedBiasEqualsSeparateSums covers lanes that are quantized together, in several rounds and in runs, for
// every kind of gradient.
func TestGemmLanesMixedBiasEqualsSeparateSums(t *testing.T) {
	const out, in = 270, 9
	dy, x := normals(1, (mixedRun+50)*out), normals(2, (mixedRun+50)*in)
	kinds := map[string]func(n, lanes int) *Grad{
		"frozen":  func(int, int) *Grad { return &Grad{} },
		"float":   func(n, _ int) *Grad { return &Grad{Float: f32(n)} },
		"integer": func(n, lanes int) *Grad { return &Grad{Int: i32(n), Scale: 1 << 18, Max: f32(lanes)} },
		"rounded": func(n, lanes int) *Grad {
			return &Grad{Int: i32(n), Scale: 1 << 18, Max: f32(lanes), Round: &Rounding{Limit: 1 << 18, Streams: make([]philox.Stream, lanes)}}
		},
	}
	pairs := [][2]string{{"integer", "integer"}, {"integer", "rounded"}, {"integer", "frozen"}, {"frozen", "integer"}, {"float", "float"}}
	mustMatch := func(t *testing.T, what string, got, want *Grad) {
		t.Helper()
		mustEqual(t, what, got.Float, want.Float)
		mustEqual(t, what+", maxima", got.Max, want.Max)
		if !slices.Equal(got.Int, want.Int) {
			t.Errorf("%s: the integers differ", what)
		}
	}

	eachInt8Variant(t, func(t *testing.T, e *Engine) {
		for _, rows := range [][]int{{3, 10, 10, 41}, {0, 5, 20, 50}, {0, 40, mixedRun + 20}, {0, 1, mixedRun + 50}} {
			for _, pair := range pairs {
				lanes, what := len(rows)-1, fmt.Sprint(pair, rows)
				weight, bias := kinds[pair[0]](out*in, lanes), kinds[pair[1]](out, lanes)
				wantWeight, wantBias := kinds[pair[0]](out*in, lanes), kinds[pair[1]](out, lanes)
				e.GemmLanesMixedBias(weight, bias, dy, x, out, in, rows)
				e.GemmLanesMixed(wantWeight, dy, x, out, in, rows)
				e.ColSumLanes(wantBias, dy, out, rows)
				mustMatch(t, what+", weight", weight, wantWeight)
				mustMatch(t, what+", bias", bias, wantBias)
			}
		}
	})
}

// TestFusedMixedKernelsEqualSeparateOnes uses sizes with many whole tiles, and gives one lane a NaN.
func TestFusedMixedKernelsEqualSeparateOnes(t *testing.T) {
	const rows, out, in = 40, 64, 96
	w, x, dy := normals(1, out*in), normals(2, rows*in), normals(3, rows*in)
	dy[5] = nan32
	results := func(e *Engine) (all []float32, sums []int32) {
		for _, outliers := range []*Outliers{nil, {Channels: []int{3, 80}}} {
			for _, g := range append(bothProducts(rows, out, in), Gemm{M: rows, N: out, K: in, TransB: true, Accumulate: true, Bias: w}) {
				c := slices.Clone(x)
				g.Outliers = outliers
				e.GemmMixed(c, dy, w, g)
				all = append(all, c...)
			}
		}
		grad := &Grad{Int: i32(out * in), Scale: 1 << 16, Max: f32(3)}
		e.GemmLanesMixed(grad, dy, x, out, in, []int{0, 2, 15, rows})
		return append(all, grad.Max...), grad.Int
	}

	eachInt8Variant(t, func(t *testing.T, e *Engine) {
		got, gotSums := results(e)
		separate := *e.k.int8
		separate.mixed.scaled, separate.mixed.quantized = nil, nil
		e.k.int8 = &separate
		want, wantSums := results(e)
		mustEqual(t, "products and maxima", got, want)
		if !slices.Equal(gotSums, wantSums) {
			t.Error("the gradients differ")
		}
	})
}
