package tensor

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
)

func normals(seed uint64, n int) []float32 {
	r, x := rand.New(rand.NewPCG(seed, 8)), make([]float32, n)
	for i := range x {
		x[i] = float32(r.NormFloat64())
	}
	return x
}

func quantized(e *Engine, src []float32, rows, cols int) *Int8Matrix {
	w := NewInt8Matrix(rows, cols)
	e.QuantizeInt8(w, src, 0, rows)
	return w
}

// product64 returns the product of a (M, K) and b in float64.
func product64(a, b []float32, g Gemm) []float64 {
	c, row, col := make([]float64, g.M*g.N), g.N, 1
	if g.TransB {
		row, col = 1, g.K
	}
	for i := range c {
		sum, column := 0.0, i%g.N*col
		for k, v := range a[i/g.N*g.K:][:g.K] {
			sum += float64(v) * float64(b[k*row+column])
		}
		c[i] = sum
	}
	return c
}

// relativeError returns the RMS error of n elements that lie step apart, relative to their RMS.
func relativeError(got []float32, want []float64, n, step int) float64 {
	var errors, squares float64
	for i := 0; i < n*step; i += step {
		errors += (float64(got[i]) - want[i]) * (float64(got[i]) - want[i])
		squares += want[i] * want[i]
	}
	return math.Sqrt(errors / squares)
}

// int8Engine returns an engine with these int8 kernels, or with the best ones if k is nil.
func int8Engine(t testing.TB, isa string, k *int8Kernels, threads int) *Engine {
	e := fullEngine(t, isa, threads)
	if k != nil {
		e.k.int8 = k
	}
	return e
}

// eachInt8Variant runs a test with all int8 kernels that this machine can run.
func eachInt8Variant(t *testing.T, test func(t *testing.T, e *Engine)) {
	for _, isa := range ISAs() {
		for _, k := range testedInt8(isa) {
			t.Run(k.name, func(t *testing.T) { test(t, int8Engine(t, isa, k, 2)) })
		}
	}
}

// bothProducts returns the forward product of m rows and a matrix, and that for the input gradient.
func bothProducts(m, rows, cols int) []Gemm {
	return []Gemm{{M: m, N: rows, K: cols, TransB: true}, {M: m, N: cols, K: rows}}
}

// TestInt8BitsArePinned calls every kernel, and compares the bits with those of another machine.
func TestInt8BitsArePinned(t *testing.T) {
	const want = "0540ab1f6237777a1b360a890bbbdc8fde347fb0fb51b5d9279382d2d9642a5b"
	eachInt8Variant(t, func(t *testing.T, e *Engine) {
		const rows, cols, most = 270, 300, 37
		draw := func(stream, size int) []float32 {
			x := f32(size)
			e.Normal(x, 0.25, 1.5, philox.New(9, philox.Noise, stream, 0, 0), 0)
			return x
		}
		w, a, c, h := quantized(e, draw(1, rows*cols), rows, cols), draw(2, most*cols), draw(3, most*cols), sha256.New()
		put := func(x []float32) {
			if err := binary.Write(h, binary.LittleEndian, x); err != nil {
				t.Fatal(err)
			}
		}
		for _, m := range []int{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, most} {
			for _, g := range bothProducts(m, rows, cols) {
				if g.Accumulate = m%2 == 0; m%3 == 0 {
					g.Bias = a
				}
				e.GemmInt8(c, a, w, g)
				put(c[:m*g.N])
			}
		}
		e.GatherInt8(c, w, []int32{0, 100, rows - 1})
		put(c[:3*cols])
		if got := hex.EncodeToString(h.Sum(nil)); got != want {
			t.Errorf("%s, want %s; keep these bits, and add other ones as a difference in internal/base/edition", got, want)
		}
	})
}

// hardToQuantize lists ways to change an element of a matrix of normal numbers.
func hardToQuantize() map[string]func(x float32, row, col int) float32 {
	return map[string]func(x float32, row, col int) float32{
		"normal":           func(x float32, _, _ int) float32 { return x },
		"outlier channels": func(x float32, _, col int) float32 { return x * float32(1+99*flag(col%50 == 7)) },
		"unequal rows":     func(x float32, row, _ int) float32 { return x * float32(math.Pow10(row%9-6)) },
		"rectified":        func(x float32, _, _ int) float32 { return max(x, 0) },
	}
}

// TestInt8IsNearFloat64 bounds the RMS error of products, on data that is hard to quantize.
func TestInt8IsNearFloat64(t *testing.T) {
	e := int8Engine(t, "", nil, 2)
	for name, change := range hardToQuantize() {
		draw := func(seed uint64, rows, cols int) []float32 {
			x := normals(seed, rows*cols)
			for i, v := range x {
				x[i] = change(v, i/cols, i%cols)
			}
			return x
		}
		for _, shape := range [][2]int{{64, 27}, {100, 147}, {1000, 256}} {
			rows, cols := shape[0], shape[1]
			for _, g := range bothProducts(10, rows, cols) {
				for operand, data := range map[string][2][]float32{
					"a": {draw(2, g.M, g.K), normals(1, rows*cols)}, "b": {normals(2, g.M*g.K), draw(1, rows, cols)},
				} {
					c, want := f32(g.M*g.N), product64(data[0], data[1], g)
					e.GemmInt8(c, data[0], quantized(e, data[1], rows, cols), g)
					if err := relativeError(c, want, len(c), 1); !(err < 0.0125) {
						t.Errorf("%s in %s, %+v: relative error %.4f", name, operand, g, err)
					}
				}
			}
		}
	}
}

// TestInt8KeepsSmallRows checks that neither a token nor an output channel suffers from large
// neighbors. Batch normalization would magnify the error of a small channel.
func TestInt8KeepsSmallRows(t *testing.T) {
	const n = 128
	e, g := int8Engine(t, "", nil, 2), Gemm{M: n, N: n, K: n, TransB: true}
	a, b, c, row := normals(1, n*n), normals(2, n*n), f32(n*n), f32(n)
	e.Scale(a[:n], 1e-20)
	e.Scale(b[:n], 1e-6)
	w, want := quantized(e, b, n, n), product64(a, b, g)
	e.GemmInt8(c, a, w, g)
	e.GatherInt8(row, w, []int32{0})
	for name, err := range map[string]float64{
		"token": relativeError(c, want, n, 1), "channel": relativeError(c, want, n, n),
		"gathered row": relativeError(row, product64([]float32{1}, b, Gemm{M: 1, N: n, K: 1}), n, 1),
	} {
		if !(err < 0.014) {
			t.Errorf("small %s: relative error %.4f", name, err)
		}
	}
}

// TestInt8SumsDoNotSaturate multiplies blocks that consist of 127 and -127 after the rotation, as
// those of a single element do. The product is then exact up to the rounding of float32.
func TestInt8SumsDoNotSaturate(t *testing.T) {
	eachInt8Variant(t, func(t *testing.T, e *Engine) {
		const n = Int8Block
		for _, signs := range [][2]float32{{1, 1}, {1, -1}, {-1, 1}, {-1, -1}} {
			a, b := f32(n), f32(n*n)
			a[0], b[0] = 3*signs[0], 5*signs[1]
			for _, g := range bothProducts(1, n, n) {
				c := f32(n)
				e.GemmInt8(c, a, quantized(e, b, n, n), g)
				if err := relativeError(c, product64(a, b, g), n, 1); !(err < 1e-6) {
					t.Errorf("%g * %g, TransB %t: %g, relative error %g", a[0], b[0], g.TransB, c[0], err)
				}
			}
		}
	})
}

func TestInt8PropagatesNaNAndInf(t *testing.T) {
	eachInt8Variant(t, func(t *testing.T, e *Engine) {
		const m, rows, cols = 3, 70, 90
		check := func(what string, a, b []float32, g Gemm, isNaN func(row, col int) bool) {
			c := f32(m * g.N)
			e.GemmInt8(c, a, quantized(e, b, rows, cols), g)
			for i, v := range c {
				if math.IsNaN(float64(v)) != isNaN(i/g.N, i%g.N) {
					t.Fatalf("%s, TransB %t: element (%d, %d) is %g", what, g.TransB, i/g.N, i%g.N, v)
				}
			}
		}
		for _, bad := range []float32{nan32, -nan32, inf32, -inf32} {
			for _, g := range bothProducts(m, rows, cols) {
				a, b := normals(1, m*g.K), normals(2, rows*cols)
				a[g.K+66] = bad
				check(fmt.Sprint(bad, " in a"), a, b, g, func(row, _ int) bool { return row == 1 })
				a[g.K+66], b[5*cols+66] = 0, bad
				check(fmt.Sprint(bad, " in b"), a, b, g, func(_, col int) bool { return col == 5 || !g.TransB })
			}
		}
	})
}

func TestInt8Memory(t *testing.T) {
	w := NewInt8Matrix(1000, 147)
	if got := int64(len(w.tiles) + 4*(len(w.scales)+len(w.rowFactors)+len(w.colFactors))); got != Int8Bytes(1000, 147) {
		t.Errorf("the matrix has %d bytes, Int8Bytes says %d", got, Int8Bytes(1000, 147))
	}
	if perWeight := float64(Int8Bytes(11008, 4096)) / (11008 * 4096); perWeight > 1.003 {
		t.Errorf("%g bytes per weight", perWeight)
	}
	e, src, a, c, ids := int8Engine(t, "", nil, 2), normals(1, 1000*147), normals(2, 8*1000), f32(8*1000), i32(2)
	products, conv := bothProducts(8, 1000, 147), Conv{N: 2, InC: 3, H: 8, W: 8, OutC: 1000, KH: 7, KW: 7}
	if n := alloctest.PerRun(5, func() {
		e.QuantizeInt8(w, src, 0, 1000)
		e.GemmInt8(c, a, w, products[0])
		e.GemmInt8(c, a, w, products[1])
		e.GatherInt8(c, w, ids)
		e.ConvForwardInt8(c, a, w, nil, conv, ActReLU)
		e.ConvBackwardInputInt8(c, a, w, conv)
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestInt8ShapesAreChecked(t *testing.T) {
	e, w, x, y := int8Engine(t, "", nil, 1), NewInt8Matrix(100, 3), f32(999), f32(999)
	for name, all := range map[string][][]any{
		"QuantizeInt8": {{w, x, 1, 63}, {w, x, 0, 63}, {w, x, 64, 64}, {w, x, -64, 64}, {w, x, 64, -64}},
		"GatherInt8":   {{x, w, []int32{100}}, {x, w, []int32{-1}}},
		"ConvForwardInt8": {
			{x, y, w, []float32(nil), Conv{N: 1, InC: 2, H: 1, W: 1, OutC: 100, KH: 1, KW: 1}, ActNone},
			{x, y, w, []float32(nil), Conv{N: 1, InC: 6, H: 1, W: 1, OutC: 100, KH: 1, KW: 1, Groups: 2}, ActNone},
		},
		"GemmInt8": {
			{x, y, w, Gemm{M: 1, N: 100, K: 3}}, {x, y, w, Gemm{M: -1, N: 3, K: 100}},
			{x, y, w, Gemm{M: 1, N: 3, K: 100, TransA: true}}, {x, y, w, Gemm{M: 1, N: 3, K: 100, Ldb: 4}},
		},
	} {
		for i, args := range all {
			mustName(t, name, fmt.Sprint("call ", i), call{args: args}.do(e, name))
		}
	}
}
