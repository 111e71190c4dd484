package tensor

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"runtime/pprof"
	"slices"
	"testing"
)

// amxVariant returns all kernels of AMX, neither checked nor timed, or nil if they cannot run.
func amxVariant(isa string) *int8Kernels {
	unit := findAMX()
	if isa != amxISA || unit == nil || os.Getenv(amxVariable) == "off" || unit.permit() != nil {
		return nil
	}
	k := bestInt8(isa)
	k.name = isa + "+amx"
	amxChoice{products: unit.products()}.install(k)
	return k
}

// testedInt8 lists int8Variants and AMX.
func testedInt8(isa string) []*int8Kernels {
	if k := amxVariant(isa); k != nil {
		return append(int8Variants(isa), k)
	}
	return int8Variants(isa)
}

func amxIsForced() bool { return os.Getenv(amxVariable) == "on" }

// amxEngines returns an engine with AMX and one without. If AMX is forced, the first is what a user gets.
func amxEngines(t *testing.T) (with, without *Engine) {
	k := amxVariant(amxISA)
	if amxIsForced() {
		if choice := amxOfProcess(); len(choice.products) == 0 {
			t.Fatalf("AMX is forced, but missing or unusable: %q", choice.report)
		}
		k = nil
	} else if k == nil {
		t.Skip("this machine cannot run AMX; .ci/run all amx emulates it")
	}
	return int8Engine(t, amxISA, k, 2), int8Engine(t, amxISA, bestInt8(amxISA), 1)
}

// allInt8Products returns the results of every kind of product, for m rows.
func allInt8Products(e *Engine, m int) (results []float32) {
	const out, in = 70, 300
	w, x, y, dw := normals(1, out*in), normals(2, m*in), f32(m*in), f32(out*in)
	frozen := quantized(e, w, out, in)
	for _, g := range bothProducts(m, out, in) {
		g.Accumulate = true
		e.GemmInt8(y, x, frozen, g)
		e.GemmInt8Mixed(y, x, frozen, g)
		e.GemmMixed(y, x, w, g)
	}
	for _, g := range bothProducts(m, out, in) {
		g.Outliers = &Outliers{Channels: []int{3, 64, 299}}
		c := f32(g.M * g.N)
		e.GemmMixed(c, x, w, g)
		results = append(results, c...)
	}

	exact := Grad{Int: i32(out * in), Max: f32(2), Scale: 16}
	e.GemmLanesMixed(&exact, y, x, out, in, []int{0, m / 3, m})
	e.GemmLanesMixed(&Grad{Float: dw}, y, x, out, in, []int{0, m})
	sums := f32(out * in)
	e.Dequantise(sums, exact.Int, 1)
	return slices.Concat(results, y, dw, sums, exact.Max)
}

// TestAMXKernelsAgree calls the kernel of every height, and the tallest with up to five panels.
func TestAMXKernelsAgree(t *testing.T) {
	with, without := amxEngines(t)
	for _, m := range []int{1, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 32, 33, 89} {
		mustEqual(t, fmt.Sprint(m, " rows"), allInt8Products(with, m), allInt8Products(without, m))
	}
	t.Log("this engine:", with.AMX())
	t.Log("by timing:", findAMX().choose("").report)
}

// TestAMXSurvivesSignals multiplies until the signals of the profiler have interrupted both kinds of kernel. That also
// proves that they run.
func TestAMXSurvivesSignals(t *testing.T) {
	with, without := amxEngines(t)
	for kernel, compute := range map[string]func(*amxProbe, int){"mixedMultiply_amx": (*amxProbe).mixed, "int8Multiply16_amx": (*amxProbe).int8} {
		got, want := newAMXProbe(with.k), newAMXProbe(without.k)
		t.Cleanup(got.e.Close)
		t.Cleanup(want.e.Close)
		compute(want, amxProbeRows)
		for runs := 8; !bytes.Contains(profileOf(t, runs, func() {
			clear(got.results)
			if compute(got, amxProbeRows); !bytes.Equal(bytesOf(got.results), bytesOf(want.results)) {
				t.Fatalf("%s gives other bits", kernel)
			}
		}), []byte(kernel)); runs *= 2 {
			if runs > 1<<15 {
				t.Fatalf("no signal arrived in %s", kernel)
			}
		}
		t.Log("a signal arrived in", kernel)
	}
}

// profileOf returns the CPU profile of some runs of f, which names the functions that were interrupted.
func profileOf(t *testing.T, runs int, f func()) []byte {
	var packed bytes.Buffer
	if err := pprof.StartCPUProfile(&packed); err != nil {
		t.Skip("the profiler is in use:", err)
	}
	defer pprof.StopCPUProfile()
	for range runs {
		f()
	}
	pprof.StopCPUProfile()
	r, err := gzip.NewReader(&packed)
	if err != nil {
		t.Fatal(err)
	}
	profile, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return profile
}
