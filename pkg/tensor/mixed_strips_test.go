package tensor

import (
	"math"
	"testing"
)

// extremeColumns returns a matrix (k, n) whose first columns are zero, tiny, huge or not finite, and its transpose.
func extremeColumns(k, n int) (b, transposed []float32) {
	b, transposed = normals(2, k*n), f32(k*n)
	for i := range k {
		for j, factor := range []float32{0, 1e-42, 1e-25, 1e20, 2e37, 1e38} {
			b[i*n+j] *= factor
		}
	}
	b[6] = float32(math.NaN())
	b[(k-1)*n+7] = float32(math.NaN())
	b[k/2*n+8] = inf32
	b[9] = 1e4

	for at, x := range b {
		transposed[at%n*k+at/n] = x
	}
	return b, transposed
}

func TestMixedStripsEqualTransposedRows(t *testing.T) {
	const m = 2
	for _, isa := range ISAs() {
		e := int8Engine(t, isa, nil, 1)
		for _, e.k.int8 = range testedInt8(isa) {
			for _, shape := range [][2]int{{1, 11}, {64, 64}, {130, 77}, {769, 300}} {
				k, n := shape[0], shape[1]
				a := normals(1, m*k)
				b, transposed := extremeColumns(k, n)

				got, want := f32(m*n), f32(m*n)
				e.GemmMixed(got, a, b, Gemm{M: m, N: n, K: k})
				e.GemmMixed(want, a, transposed, Gemm{M: m, N: n, K: k, TransB: true})
				for i, x := range want {
					if bits(got[i]) != bits(x) && !(math.IsNaN(float64(got[i])) && math.IsNaN(float64(x))) {
						t.Fatalf("%s, %v: column %d has %g, want %g", e.k.int8.name, shape, i%n, got[i], x)
					}
				}
			}
		}
	}
}
