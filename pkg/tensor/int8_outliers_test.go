package tensor

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
)

// outlierLayer has inputs with a few huge channels, whose weights are small, as in a transformer.
type outlierLayer struct {
	x, w, dy          []float32
	forward, backward Gemm
	products          []func(c, a []float32, g Gemm)
}

func newOutlierLayer(e *Engine) outlierLayer { return outlierLayerOf(e, 19) }

func outlierLayerOf(e *Engine, m int) outlierLayer {
	const out, in = 150, 270
	draw := func(stream, size int) []float32 {
		x := f32(size)
		e.Normal(x, 0, 1, philox.New(9, philox.Noise, stream, 0, 0), 0)
		return x
	}
	l := outlierLayer{x: draw(1, m*in), w: draw(2, out*in), dy: draw(3, m*out)}

	o := &Outliers{Channels: []int{0, 1, 7, 20, 63, 64, 65, 90, 127, 128, 140, 191, 200, 255, 256, 269}}
	for _, channel := range o.Channels {
		for r := range m {
			l.x[r*in+channel] *= 256
		}
		for r := range out {
			l.w[r*in+channel] /= 256
			o.Weights = append(o.Weights, l.w[r*in+channel])
		}
	}

	frozen := quantized(e, l.w, out, in)
	l.forward = Gemm{M: m, N: out, K: in, TransB: true, Outliers: o}
	l.backward = Gemm{M: m, N: in, K: out, Outliers: o}
	l.products = []func(c, a []float32, g Gemm){
		func(c, a []float32, g Gemm) { e.GemmInt8(c, a, frozen, g) },
		func(c, a []float32, g Gemm) { e.GemmInt8Mixed(c, a, frozen, g) },
		func(c, a []float32, g Gemm) { e.GemmMixed(c, a, l.w, g) },
	}
	return l
}

func TestOutliersKeepTheOutputAccurate(t *testing.T) {
	l := newOutlierLayer(int8Engine(t, "", nil, 2))
	g := l.forward
	g.Accumulate, g.Bias, g.Act = true, l.w[:g.N], ActReLU
	want := product64(l.x, l.w, g)
	for i := range want {
		want[i] = max(want[i]+float64(l.dy[i])+float64(g.Bias[i%g.N]), 0)
	}

	for i, product := range l.products {
		errorWith := func(o *Outliers) float64 {
			y := slices.Clone(l.dy)
			g.Outliers = o
			product(y, l.x, g)
			return relativeError(y, want, len(want), 1)
		}
		if with, without := errorWith(l.forward.Outliers), errorWith(nil); !(with < 0.02 && without > 0.3) {
			t.Errorf("product %d has the error %.3f, and %.3f without outliers", i, with, without)
		}
	}
}

func TestOutliersHaveAnExactInputGradient(t *testing.T) {
	l := newOutlierLayer(int8Engine(t, "", nil, 2))
	g := l.backward
	dx, want := f32(len(l.x)), product64(l.dy, l.w, g)
	for i, product := range l.products {
		product(dx, l.dy, g)
		for channel := range g.N {
			limit := 0.04
			if slices.Contains(g.Outliers.Channels, channel) {
				limit = 1e-5
			}
			if e := relativeError(dx[channel:], want[channel:], g.M, g.N); !(e < limit) {
				t.Errorf("product %d has the error %g in channel %d", i, e, channel)
			}
		}
	}
}

// The bits are those of edition 10, whether rows are computed together or alone.
func TestOutlierBitsArePinned(t *testing.T) {
	const want = "3f3dfdecbc01a0f7ef03fd03"
	eachInt8Variant(t, func(t *testing.T, e *Engine) {
		l := newOutlierLayer(e)
		l.forward.Bias = l.w[:l.forward.N]
		for _, rows := range []int{l.forward.M, 1} {
			l.forward.M, l.backward.M = rows, rows
			h, in, out := sha256.New(), l.forward.K, l.forward.N
			for _, product := range l.products {
				y, dx := f32(len(l.dy)), f32(len(l.x))
				for r := 0; r*in < len(l.x); r += rows {
					product(y[r*out:], l.x[r*in:], l.forward)
					product(dx[r*in:], l.dy[r*out:], l.backward)
				}
				if err := binary.Write(h, binary.LittleEndian, slices.Concat(y, dx)); err != nil {
					t.Fatal(err)
				}
			}
			if got := fmt.Sprintf("%.12x", h.Sum(nil)); got != want {
				t.Errorf("%d rows at once give %s, want %s", rows, got, want)
			}
		}
	})
}

// The slabs of a product depend on the threads and the caches of a machine.
func TestOutliersIgnoreSlabs(t *testing.T) {
	const m = 131
	results := func(e *Engine, rows int) (all []float32) {
		l := outlierLayerOf(e, m)
		in, out := l.forward.K, l.forward.N
		l.forward.M, l.backward.M, l.forward.Bias = rows, rows, l.w[:out]
		for _, product := range l.products {
			y, dx := f32(m*out), f32(m*in)
			for r := 0; r < m; r += rows {
				product(y[r*out:], l.x[r*in:], l.forward)
				product(dx[r*in:], l.dy[r*out:], l.backward)
			}
			all = slices.Concat(all, y, dx)
		}
		return all
	}

	want := results(int8Engine(t, "", nil, 1), 1)
	for _, threads := range []int{1, 5} {
		e := int8Engine(t, "", nil, threads)
		small := *e.k.int8
		small.slabBytes, small.blockBytes, small.minRows = 1, 1, 60
		for _, e.k.int8 = range []*int8Kernels{e.k.int8, &small} {
			if !slices.Equal(results(e, m), want) {
				t.Errorf("%d threads with the limits %+v differ from single rows", threads, e.k.int8.int8Limits)
			}
		}
	}
}

func TestOutliersAllocateNothing(t *testing.T) {
	l := newOutlierLayer(int8Engine(t, "", nil, 2))
	c, empty := f32(len(l.x)), l.forward
	empty.M = 0
	if n := alloctest.PerRun(5, func() {
		for _, product := range l.products {
			product(c, l.x, l.forward)
			product(c, l.dy, l.backward)
			product(nil, nil, empty)
		}
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestOutliersAreChecked(t *testing.T) {
	e, x := int8Engine(t, "", nil, 1), f32(16)
	w := quantized(e, x, 4, 4)
	for name, g := range map[string]Gemm{
		"negative":    {Outliers: &Outliers{[]int{-1}, x}},
		"too large":   {Outliers: &Outliers{[]int{4}, x}},
		"twice":       {Outliers: &Outliers{[]int{1, 1}, x}},
		"few weights": {Outliers: &Outliers{[]int{1}, x[:3]}},
		"accumulated": {Outliers: &Outliers{[]int{1}, x}, Accumulate: true},
	} {
		g.M, g.N, g.K = 1, 4, 4
		mustName(t, "GemmInt8", name, call{args: []any{f32(4), x, w, g}}.do(e, "GemmInt8"))
	}
}
