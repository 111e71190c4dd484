package optim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func newEngine(t testing.TB, c tensor.Config) *tensor.Engine {
	eng, err := tensor.New(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(eng.Close)
	return eng
}

// spectra has matrices whose elements are functions of their place and of a normal random number.
func spectra() map[string]func(i, j int, noise float64) float64 {
	return map[string]func(i, j int, noise float64) float64{
		"random":        func(_, _ int, noise float64) float64 { return noise },
		"falling":       func(i, j int, noise float64) float64 { return noise / float64((1+i)*(1+j)) },
		"nearly rank 1": func(i, j int, noise float64) float64 { return float64((i%7-3)*(j%5+1)) + noise/100 },
		"constant rows": func(i, _ int, _ float64) float64 { return math.Sin(float64(i)) }, // all roundings of a sum err alike
		"zero":          func(int, int, float64) float64 { return 0 },
	}
}

func fill(m Matrix, element func(i, j int, noise float64) float64) []float32 {
	x, r := make([]float32, m.Size()), rand.New(rand.NewPCG(1, 2))
	for at := range x {
		x[at] = float32(element(at/m.Columns, at%m.Columns, r.NormFloat64()))
	}
	return x
}

// product64 returns a·b, where a has some rows.
func product64(a, b []float64, rows int) []float64 {
	depth := len(a) / rows
	columns := len(b) / depth
	c := make([]float64, rows*columns)
	for at, v := range a {
		for j, w := range b[at%depth*columns:][:columns] {
			c[at/depth*columns+j] += v * w
		}
	}
	return c
}

func transpose64(x []float64, rows int) []float64 {
	t, columns := make([]float64, len(x)), len(x)/rows
	for at, v := range x {
		t[at%columns*rows+at/columns] = v
	}
	return t
}

// orthogonalize64 makes the textbook iterations on a matrix with some rows.
func orthogonalize64(x []float64, rows int) []float64 {
	if columns := len(x) / rows; rows > columns {
		return transpose64(orthogonalize64(transpose64(x, rows), columns), columns)
	}
	norm := max(math.Sqrt(product64(x, x, 1)[0]), 1e-7)
	for i := range x {
		x[i] /= norm
	}
	for range 5 {
		r := product64(x, transpose64(x, rows), rows)
		z := product64(r, r, rows)
		for i := range z {
			z[i] = -4.7750*r[i] + 2.0315*z[i]
		}
		for i, v := range product64(z, x, rows) {
			x[i] = 3.4445*x[i] + v
		}
	}
	return x
}

// The iterations magnify an error by up to 3.4445^5 = 485, so the rounding errors of float32 can reach 1e-4 of a
// singular value of 1, and more in long sums. Results are bit-identical on all instruction sets and threads.
func TestOrthogonalizeFollowsFloat64(t *testing.T) {
	for _, m := range []Matrix{{8, 8}, {9, 75}, {48, 48}, {192, 48}, {130, 141}, {300, 131}, {12, 8192}} {
		for name, element := range spectra() {
			x := fill(m, element)
			want := make([]float64, len(x))
			for i, v := range x {
				want[i] = float64(v)
			}
			want, got := orthogonalize64(want, m.Rows), orthogonalizeEverywhere(t, m, x, name == "random")
			squares := 0.0
			for i, w := range want {
				squares += (float64(got[i]) - w) * (float64(got[i]) - w)
			}
			if e := math.Sqrt(squares / float64(m.side())); !(e < 3e-4) {
				t.Errorf("%v, %s: an error of %.2g for each singular value", m, name, e)
			}
		}
	}
}

// orthogonalizeEverywhere returns the result of one thread, and with all compares it with that of other engines.
func orthogonalizeEverywhere(t *testing.T, m Matrix, x []float32, all bool) []float32 {
	on := func(c tensor.Config) []float32 {
		y := slices.Clone(x)
		m.Orthogonalize(newEngine(t, c), y, slices.Repeat([]float32{float32(math.NaN())}, m.ScratchSize()), new(Symmetric))
		return y
	}
	first := on(tensor.Config{Threads: 1})
	for _, isa := range tensor.ISAs() {
		if all && !slices.Equal(first, on(tensor.Config{ISA: isa, Threads: 3})) {
			t.Errorf("%v: other bits with three threads of %s", m, isa)
		}
	}
	if all && !slices.Equal(first, on(tensor.Config{Threads: 64})) {
		t.Errorf("%v: other bits in tiles for 64 threads", m)
	}
	return first
}

func BenchmarkOrthogonalize(b *testing.B) {
	for _, m := range []Matrix{{16, 144}, {48, 48}, {192, 48}, {64, 576}, {128, 128}, {128, 512}, {768, 768}, {3072, 768}} {
		b.Run(fmt.Sprint(m.Rows, "x", m.Columns), func(b *testing.B) {
			eng, x, scratch := newEngine(b, tensor.Config{}), fill(m, spectra()["random"]), make([]float32, m.ScratchSize())
			room := new(Symmetric)
			for b.Loop() {
				m.Orthogonalize(eng, x, scratch, room)
			}
			b.ReportMetric(2*m.MultiplyAdds()*float64(b.N)/float64(b.Elapsed()), "GFLOP/s")
		})
	}
}
