package tensor

import (
	"math"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// These constants give the shape of the dense layer on which the AMX kernels are checked and timed. The AMX kernels and
// the fallback kernels each process a fixed number of rows at once, and amxProbeRows is a multiple of both numbers.
const (
	amxProbeRows = 96
	amxProbeIn   = 384
	amxProbeOut  = 128
)

// amxProbe compares two sets of kernels on one thread. It runs complete matrix products, so that the timings include
// the cost of padding and of configuring the AMX tiles.
type amxProbe struct {
	e *Engine
	// x is the test layer's input (amxProbeRows, amxProbeIn), and w is its weight matrix (amxProbeOut, amxProbeIn).
	x, w    []float32
	frozen  *Int8Matrix
	y, dw   []float32 // y is the test layer's output (amxProbeRows, amxProbeOut), and dw is the gradient of w.
	results []float32 // results is the buffer that holds both y and dw.
}

func newAMXProbe(k *kernels) *amxProbe {
	const sizeY, sizeW = amxProbeRows * amxProbeOut, amxProbeOut * amxProbeIn
	p := &amxProbe{e: newEngine(k, 1), frozen: NewInt8Matrix(amxProbeOut, amxProbeIn), results: grow(nil, sizeY+sizeW)}
	numbers := grow(nil, sizeW+amxProbeRows*amxProbeIn)
	p.e.Normal(numbers, 0, 1, philox.New(1, philox.Noise, 0, 0, 0), 0)
	p.w, p.x, p.y, p.dw = numbers[:sizeW], numbers[sizeW:], p.results[:sizeY], p.results[sizeY:][:sizeW]
	p.e.QuantizeInt8(p.frozen, p.w, 0, amxProbeOut)
	return p
}

func (p *amxProbe) int8(rows int) {
	p.e.GemmInt8(p.y, p.x, p.frozen, Gemm{M: rows, N: amxProbeOut, K: amxProbeIn, TransB: true})
}

func (p *amxProbe) mixed(rows int) {
	p.e.GemmMixed(p.y, p.x, p.w, Gemm{M: rows, N: amxProbeOut, K: amxProbeIn, TransB: true})
	p.e.GemmLanesMixed(&Grad{Float: p.dw}, p.y, p.x, amxProbeOut, amxProbeIn, []int{0, rows})
}

// agree reports whether both sets of kernels give bit-identical results for the product.
func (p *amxProbe) agree(product amxProduct, both [2]*int8Kernels) bool {
	want := make([]int32, len(p.results))
	for _, rows := range product.rows {
		for _, p.e.k.int8 = range both {
			copy(want, integers(p.results))
			clear(p.results)
			product.compute(p, rows)
		}
		if !slices.Equal(integers(p.results), want) {
			return false
		}
	}
	return true
}

// speedup returns how many times as fast the second set of kernels is as the first.
//
// The two sets take turns, and only the fastest run of each counts. A run is far shorter than a scheduler time slice,
// so some runs are undisturbed even on a busy machine. Each turn has several runs, because an idle execution unit needs
// time to warm up.
func (p *amxProbe) speedup(product amxProduct, both [2]*int8Kernels) float64 {
	const turns, runs = 8, 4
	best := [2]time.Duration{math.MaxInt64, math.MaxInt64}
	for turn := range turns {
		p.e.k.int8 = both[turn%2]
		for range runs {
			begin := time.Now()
			product.compute(p, product.rows[0])
			best[turn%2] = min(best[turn%2], max(time.Since(begin), 1))
		}
	}
	return float64(best[0]) / float64(best[1])
}
