package tensor

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// TestMixedBitsArePinned calls every kernel, and compares the bits with those of another machine.
func TestMixedBitsArePinned(t *testing.T) {
	const want = "60b017b19bf7ed9b7d22c8c45b2b206d22f1f076e8dc98fde048b6c4a4e5535e"
	eachInt8Variant(t, func(t *testing.T, e *Engine) {
		const out, in, rows = 270, 300, 77
		draw := func(stream, size int) []float32 {
			x := f32(size)
			e.Normal(x, 0.25, 1.5, philox.New(9, philox.Noise, stream, 0, 0), 0)
			return x
		}
		w, a, c, h := draw(1, out*in), draw(2, rows*in), draw(3, rows*in), sha256.New()
		put := func(x any) {
			if err := binary.Write(h, binary.LittleEndian, x); err != nil {
				t.Fatal(err)
			}
		}
		for _, g := range bothProducts(rows, out, in) {
			g.Accumulate, g.Bias = g.TransB, a
			e.GemmMixed(c, a, w, g)
			put(c[:rows*g.N])
		}
		grad := &Grad{Int: i32(out * in), Scale: 1024, Max: f32(3)}
		e.GemmLanesMixed(grad, c, a, out, in, []int{0, 1, 10, rows})
		put(grad.Int)
		put(grad.Max)
		frozen := quantized(e, w, out, in)
		for _, g := range bothProducts(rows, out, in) {
			e.GemmInt8Mixed(c, a, frozen, g)
			put(c[:rows*g.N])
		}
		if got := hex.EncodeToString(h.Sum(nil)); got != want {
			t.Errorf("%s, want %s; keep these bits, and add other ones as a difference in internal/base/edition", got, want)
		}
	})
}

// TestMixedIsNearFloat64 bounds the RMS error of the three products, on data that is hard to quantize.
func TestMixedIsNearFloat64(t *testing.T) {
	tier.Compute(t)
	const rows, out, in = 200, 256, 384
	e := int8Engine(t, "", nil, 2)
	for name, change := range tier.EveryKey(3, hardToQuantize()) {
		for operand := range 3 {
			data, widths := [][]float32{normals(1, rows*in), normals(2, rows*out), normals(3, out*in)}, []int{in, out, in}
			for i, v := range data[operand] {
				data[operand][i] = change(v, i/widths[operand], i%widths[operand])
			}
			x, dy, w, products := data[0], data[1], data[2], bothProducts(rows, out, in)
			y, dx, dw, turned := f32(rows*out), f32(rows*in), f32(out*in), f32(out*rows)
			e.GemmMixed(y, x, w, products[0])
			e.GemmMixed(dx, dy, w, products[1])
			e.GemmLanesMixed(&Grad{Float: dw}, dy, x, out, in, []int{0, 50, rows})
			e.Transpose(turned, dy, rows, out)
			for what, err := range map[string]float64{
				"y":  relativeError(y, product64(x, w, products[0]), len(y), 1),
				"dx": relativeError(dx, product64(dy, w, products[1]), len(dx), 1),
				"dw": relativeError(dw, product64(turned, x, Gemm{M: out, N: in, K: rows}), len(dw), 1),
			} {
				if !(err < 0.014) {
					t.Errorf("%s in %s: %s has a relative error of %.4f", name, []string{"x", "dy", "w"}[operand], what, err)
				}
			}
		}
	}
}

// TestMixedBalancesTokens gives some tokens a large input and others a large gradient. Without the
// balance, each would be rounded to zero on one side.
func TestMixedBalancesTokens(t *testing.T) {
	const n = 128
	e, x, dy, dw, turned := int8Engine(t, "", nil, 2), normals(1, n*n), normals(2, n*n), f32(n*n), f32(n*n)
	e.Scale(x[:n*n/2], 1e4)
	e.Scale(dy[n*n/2:], 1e4)
	e.GemmLanesMixed(&Grad{Float: dw}, dy, x, n, n, []int{0, n})
	e.Transpose(turned, dy, n, n)
	if err := relativeError(dw, product64(turned, x, Gemm{M: n, N: n, K: n}), n*n, 1); !(err < 0.014) {
		t.Errorf("relative error %.4f", err)
	}
}

// TestMixedSumsDoNotSaturate makes all bytes of A 37 or -37 and all of B 52 or -52, over the greatest depth. The sum of
// each group is then near its bound.
func TestMixedSumsDoNotSaturate(t *testing.T) {
	eachInt8Variant(t, func(t *testing.T, e *Engine) {
		for _, signs := range [][2]float32{{1, 1}, {1, -1}, {-1, 1}, {-1, -1}} {
			a, b, c := f32(MaxMixedDepth), f32(MaxMixedDepth), f32(1)
			for i := 0; i < len(a); i += Int8Block { // flat after the rotation
				a[i], b[i] = signs[0], signs[1]
			}
			e.GemmMixed(c, a, b, Gemm{M: 1, N: 1, K: len(a), TransB: true})
			if want := signs[0] * signs[1] * MaxMixedDepth / Int8Block; abs32(c[0]/want-1) > 1e-6 {
				t.Errorf("signs %v: %g, want %g", signs, c[0], want)
			}
		}
	})
}

// TestMixedOutliersHaveNoBias multiplies rows with a single element, such as the gradient of a confident softmax.
// They are flat after the rotation, so any rounding would scale the whole result.
func TestMixedOutliersHaveNoBias(t *testing.T) {
	e := int8Engine(t, "", nil, 1)
	for _, k := range []int{64, 128, 192, 256, 384, 576, 768, 3072} {
		a, c, g := f32(k), f32(1), Gemm{M: 1, N: 1, K: k, TransB: true}
		a[k/3] = 3
		if e.GemmMixed(c, a, a, g); abs32(c[0]/9-1) > 1e-5 {
			t.Errorf("K = %d: 3 * 3 = %g", k, c[0])
		}
		w, want := quantized(e, normals(1, k), 1, k), f32(1)
		e.GemmInt8(want, a, w, g)
		if e.GemmInt8Mixed(c, a, w, g); abs32(c[0]/want[0]-1) > 1e-5 {
			t.Errorf("K = %d, frozen: %g, want %g", k, c[0], want[0])
		}
	}
}

// TestMixedPairsDoNotSaturate has a single pair of tokens, which adds up to 128 in A and is 127 or -127 in B.
func TestMixedPairsDoNotSaturate(t *testing.T) {
	eachInt8Variant(t, func(t *testing.T, e *Engine) {
		for _, signs := range [][2]float32{{1, 1}, {1, -1}, {-1, 1}, {-1, -1}} {
			c := f32(1)
			e.GemmLanesMixed(&Grad{Float: c}, []float32{signs[0], signs[0]}, []float32{signs[1], signs[1]}, 1, 1, []int{0, 2})
			if want := signs[0] * signs[1] * 2 * 128 / 127; abs32(c[0]/want-1) > 1e-6 {
				t.Errorf("signs %v: %g, want %g", signs, c[0], want)
			}
		}
	})
}

// TestInt8TilesNearTheBound gives one group of a tile norms from 224 to 268, and multiplies it by parallel groups.
// Those are whole numbers after scaling, or are all rounded up, which adds to their norm.
func TestInt8TilesNearTheBound(t *testing.T) {
	const m, n = 12, Int8Block
	plain, g := int8Engine(t, "portable", nil, 1), Gemm{M: m, N: n, K: n, TransB: true}
	eachInt8Variant(t, func(t *testing.T, e *Engine) {
		for i := range 4 * 12 * 2 {
			group, magnitude, column, roundsUp := i%4, 56+i/4%12, 11*i%n, i >= 4*12
			w, row := quantized(e, f32(n*n), n, n), [n]float32{}
			w.scales[0], w.rowFactors = 1, w.colFactors
			for j := range row {
				if sign := 1 - 2*(j%3%2); j/2%4 == group {
					row[j], w.tiles[256*(j/4)+4*column+j%4] = float32(sign), byte(sign*magnitude+int8Bias)
					if roundsUp {
						row[j] *= 33.55 + float32(flag(j/8*2+j%2 < 7))
					}
				}
			}
			hadamard(&row)
			a, got, want := f32(m*n), f32(m*n), f32(m*n)
			for j := range a {
				a[j] = row[j%n] * bentSign(j) * float32(1-2*(j/n%2))
			}
			e.GemmInt8Mixed(got, a, w, g)
			plain.GemmInt8Mixed(want, a, w, g)
			mustEqual(t, fmt.Sprint("bytes of ", magnitude), got, want)
		}
	})
}

// TestMixedGroupsDoNotOverflow multiplies a matrix by itself, so that the sums on the diagonal are as large as the
// norms allow. Rows have few elements or all, and squares that underflow, overflow or neither. The portable
// kernels sum as int32.
func TestMixedGroupsDoNotOverflow(t *testing.T) {
	const n = 2 * Int8Block
	plain := int8Engine(t, "portable", nil, 1)
	for _, scale := range []float32{1e-28, 1e-22, 1, 1e25} {
		b := normals(1, n*n)
		for i := range b {
			b[i] *= float32(flag(i%n%(1+i/n) == 0))
		}
		a, turned := slices.Clone(b), f32(n*n)
		plain.Scale(a, scale)
		plain.Transpose(turned, a, n, n)
		frozen, g := quantized(plain, b, n, n), Gemm{M: n, N: n, K: n, TransB: true}
		products := func(e *Engine) []float32 {
			c := f32(4 * n * n)
			e.GemmMixed(c, a, b, g)
			e.GemmMixed(c[n*n:], b, a, g)
			e.GemmInt8Mixed(c[2*n*n:], a, frozen, g)
			e.GemmLanesMixed(&Grad{Float: c[3*n*n:]}, turned, b, n, n, []int{0, 30, n})
			return c
		}
		want := products(plain)
		eachInt8Variant(t, func(t *testing.T, e *Engine) { mustEqual(t, fmt.Sprint("scale ", scale), products(e), want) })
	}
}

// TestInt8MixedKernelsAgree calls the kernel of every height. Row 0 is flat after the rotation, and so is the first
// tile, so that their products are too large for the grouped kernel, which computes the other tiles.
func TestInt8MixedKernelsAgree(t *testing.T) {
	const most, rows, cols = 13, 130, 300
	plain, a, src := int8Engine(t, "portable", nil, 1), normals(1, most*cols), normals(2, rows*cols)
	clear(a[:Int8Block])
	clear(src[:Int8Block*cols])
	a[0], src[0] = 1, 1
	w := quantized(plain, src, rows, cols)
	eachInt8Variant(t, func(t *testing.T, e *Engine) {
		for m := 1; m <= most; m++ {
			for _, g := range bothProducts(m, rows, cols) {
				got, want := f32(m*g.N), f32(m*g.N)
				e.GemmInt8Mixed(got, a, w, g)
				plain.GemmInt8Mixed(want, a, w, g)
				mustEqual(t, fmt.Sprintf("%+v", g), got, want)
			}
		}
	})
}

// TestInt8MixedIsNearFloat64 bounds the RMS error, on inputs that are hard to quantize.
func TestInt8MixedIsNearFloat64(t *testing.T) {
	const m, rows, cols = 20, 500, 256
	e, src := int8Engine(t, "", nil, 2), normals(1, rows*cols)
	w := quantized(e, src, rows, cols)
	for name, change := range hardToQuantize() {
		for _, g := range bothProducts(m, rows, cols) {
			a, c := normals(2, m*g.K), f32(m*g.N)
			for i, v := range a {
				a[i] = change(v, i/g.K, i%g.K)
			}
			e.GemmInt8Mixed(c, a, w, g)
			if err := relativeError(c, product64(a, src, g), len(c), 1); !(err < 0.014) {
				t.Errorf("%s, %+v: relative error %.4f", name, g, err)
			}
		}
	}
}

func TestMixedPropagatesNaNAndInf(t *testing.T) {
	isNaN := func(v float32) bool { return math.IsNaN(float64(v)) }
	eachInt8Variant(t, func(t *testing.T, e *Engine) {
		const m, out, in = 6, 70, 90
		for _, bad := range []float32{nan32, -nan32, inf32, -inf32} {
			a, b, c := normals(1, m*in), normals(2, out*in), f32(m*out)
			a[in+66], b[5*in+3] = bad, bad
			e.GemmMixed(c, a, b, Gemm{M: m, N: out, K: in, TransB: true})
			for i, v := range c {
				if isNaN(v) != (i/out == 1 || i%out == 5) {
					t.Fatalf("%g: element (%d, %d) is %g", bad, i/out, i%out, v)
				}
			}
			for _, pair := range [][2][]float32{{a, b[6*in:]}, {b[6*in:], a}} {
				grad := &Grad{Int: i32(in * in), Scale: 1, Max: f32(3)}
				if e.GemmLanesMixed(grad, pair[0], pair[1], in, in, []int{0, 1, 3, m}); slices.IndexFunc(grad.Max, isNaN) != 1 || isNaN(grad.Max[2]) {
					t.Errorf("%g in lane 1: the maxima are %v", bad, grad.Max)
				}
			}
		}
	})
}

func TestMixedAllocatesNothing(t *testing.T) {
	e, w, a, c := int8Engine(t, "", nil, 2), normals(1, 200*147), normals(2, 8000), f32(8000)
	conv, grad := Conv{N: 2, InC: 3, H: 8, W: 8, OutC: 200, KH: 7, KW: 7}, &Grad{Int: i32(len(w)), Scale: 1, Max: f32(2)}
	products, rows := bothProducts(8, 200, 147), []int{0, 1, 2}
	bias := &Grad{Int: i32(200), Scale: 1, Max: f32(2)}
	if n := alloctest.PerRun(5, func() {
		e.GemmMixed(c, a, w, products[0])
		e.GemmMixed(c, a, w, products[1])
		e.AddGemmMixed(c, a, w, products[1])
		e.GemmLanesMixed(grad, a, c, 200, 147, rows)
		e.GemmLanesMixedBias(grad, bias, a, c, 200, 147, rows)
		e.ConvForwardMixed(c, a, w, nil, conv, ActReLU)
		e.ConvBackwardInputMixed(c, a, w, conv)
		e.ConvBackwardWeightLanesMixed(grad, a, c, conv, rows)
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestMixedShapesAreChecked(t *testing.T) {
	e, x := int8Engine(t, "", nil, 1), f32(MaxMixedDepth+1)
	for i, g := range []Gemm{{M: 1, N: 1}, {M: 1, N: 1, K: len(x)}, {M: 1, N: 1, K: 1, TransA: true}} {
		mustName(t, "GemmMixed", fmt.Sprint("call ", i), call{args: []any{f32(1), x, x, g}}.do(e, "GemmMixed"))
	}
	grouped := Conv{N: 1, InC: 2, H: 1, W: 1, OutC: 2, KH: 1, KW: 1, Groups: 2}
	mustName(t, "ConvBackwardInputMixed", "groups", call{args: []any{f32(2), x, x, grouped}}.do(e, "ConvBackwardInputMixed"))
}
