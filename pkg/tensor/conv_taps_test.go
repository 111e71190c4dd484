package tensor

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
)

// tapCases has a convolution for each way in which the taps read their input.
func tapCases() []Conv {
	cases := []Conv{
		{InC: 64, OutC: 70, H: 19, W: 30, KH: 3, KW: 3, PadH: 1, PadW: 1},
		{InC: 96, OutC: 130, H: 4, W: 5, KH: 3, KW: 3, PadH: 2, PadW: 1, DilH: 2},
		{InC: 64, OutC: 64, H: 9, W: 12, KH: 3, KW: 3, PadH: 1, PadW: 1, StrideH: 2, StrideW: 2},
		{InC: 80, OutC: 270, H: 7, W: 8, KH: 1, KW: 1, StrideH: 2, StrideW: 2},
		{InC: 270, OutC: 80, H: 7, W: 8, KH: 1, KW: 1},
	}
	for i := range cases {
		cases[i].N, cases[i].XLast, cases[i].YLast = 3, true, true
		cases[i] = cases[i].full()
	}
	return cases
}

// TestTapBitsArePinned checks that the output and both gradients have a recorded hash with every instruction set.
// A different hash would change the models of jobs in edition 14.
func TestTapBitsArePinned(t *testing.T) {
	const want = "1e07f5c43929a61a5652cd50009cd65f91ccd879cf352b4138f14c3d94994c98"
	eachInt8Variant(t, func(t *testing.T, e *Engine) {
		h := sha256.New()
		for _, c := range tapCases() {
			draw := func(stream, size int) []float32 {
				x := f32(size)
				e.Normal(x, 0.25, 1.5, philox.New(9, philox.Noise, stream, 0, 0), 0)
				return x
			}
			sizeX, sizeY, sizeW := c.size()
			x, w, y, dx := draw(1, sizeX), draw(2, sizeW), f32(sizeY), f32(sizeX)
			grad := &Grad{Int: i32(sizeW), Scale: 1024, Max: f32(2)}

			e.ConvForwardTaps(y, x, w, nil, draw(3, c.OutC), c, ActReLU)
			e.ConvBackwardInputTaps(dx, y, w, c, false)
			e.ConvBackwardWeightLanesTaps(grad, x, y, c, []int{0, 1, 3})
			for _, result := range []any{y, dx, grad.Int, grad.Max} {
				if err := binary.Write(h, binary.LittleEndian, result); err != nil {
					t.Fatal(err)
				}
			}
		}
		if got := hex.EncodeToString(h.Sum(nil)); got != want {
			t.Errorf("%s, want %s; keep these bits, and add other ones as a difference in internal/base/edition", got, want)
		}
	})
}

// TestTapsAreNearFloat32 bounds the RMS error of the three passes.
func TestTapsAreNearFloat32(t *testing.T) {
	e := int8Engine(t, "", nil, 2)
	for i, c := range tapCases() {
		sizeX, sizeY, sizeW := c.size()
		x, dy, w, rows := normals(1, sizeX), normals(2, sizeY), normals(3, sizeW), []int{0, 1, 3}
		got, want := [][]float32{f32(sizeY), f32(sizeX), f32(sizeW)}, [][]float32{f32(sizeY), f32(sizeX), f32(sizeW)}

		e.ConvForwardTaps(got[0], x, w, nil, nil, c, ActNone)
		e.ConvBackwardInputTaps(got[1], dy, w, c, false)
		e.ConvBackwardWeightLanesTaps(&Grad{Float: got[2]}, x, dy, c, rows)
		e.ConvForward(want[0], x, w, nil, c, ActNone)
		e.ConvBackwardInput(want[1], dy, w, c)
		e.ConvBackwardWeightLanes(&Grad{Float: want[2]}, x, dy, c, rows)

		for pass, name := range []string{"y", "dx", "dw"} {
			for j, v := range want[pass] {
				got[pass][j] -= v
			}
			if err := math.Sqrt(e.SumSquares(got[pass]) / e.SumSquares(want[pass])); !(err < 0.016) {
				t.Errorf("convolution %d: %s has a relative error of %.4f", i, name, err)
			}
		}
	}
}

func TestTapsAddTheInputGradientExactly(t *testing.T) {
	e := int8Engine(t, "", nil, 2)
	for i, c := range tapCases() {
		sizeX, sizeY, sizeW := c.size()
		got, dy, w, want := normals(1, sizeX), normals(2, sizeY), normals(3, sizeW), f32(sizeX)
		e.ConvBackwardInputTaps(want, dy, w, c, false)
		e.Add(want, want, got)

		e.ConvBackwardInputTaps(got, dy, w, c, true)
		mustEqual(t, fmt.Sprint("convolution ", i), got, want)
	}
}

// TestTapsDivideRunsAmongThreads compares the weight gradient of tapRuns with that of one thread.
func TestTapsDivideRunsAmongThreads(t *testing.T) {
	rows := []int{0, 3, 3, 4, 9} // One lane is empty, and the lanes have different numbers of runs.
	for _, c := range []Conv{
		{InC: 40, OutC: 70, H: 30, W: 31, KH: 1, KW: 1},
		{InC: 32, OutC: 33, H: 29, W: 30, KH: 3, KW: 3, PadH: 1, PadW: 1},
		{InC: 32, OutC: 64, H: 61, W: 60, KH: 3, KW: 3, PadH: 1, PadW: 1, StrideH: 2, StrideW: 2},
	} {
		c.N, c.XLast, c.YLast = rows[len(rows)-1], true, true
		c = c.full()
		sizeX, sizeY, sizeW := c.sizes()
		x, dy := normals(1, sizeX), normals(2, sizeY)
		gradient := func(threads int) (results []float32, divided bool) {
			e := int8Engine(t, "", nil, threads)
			g := Grad{Int: i32(sizeW), Max: f32(len(rows) - 1), Scale: 1 << 16}
			e.ConvBackwardWeightLanesTaps(&g, x, dy, c, rows)
			results = f32(sizeW)
			e.Dequantise(results, g.Int, 1)
			return append(results, g.Max...), e.taps.runs.products != nil
		}

		want, _ := gradient(1)
		for _, threads := range []int{2, 3} {
			got, divided := gradient(threads)
			if !divided {
				t.Errorf("%d threads did not divide the runs of %+v", threads, c)
			}
			mustEqual(t, fmt.Sprintf("%d threads, %+v", threads, c), got, want)
		}
	}
}

func TestTapsAllocateNothing(t *testing.T) {
	e := int8Engine(t, "", nil, 2)
	for i, c := range tapCases() {
		sizeX, sizeY, sizeW := c.size()
		x, y, w, rows := normals(1, sizeX), f32(sizeY), normals(3, sizeW), []int{0, 1, 3}
		dx, grad := f32(sizeX), &Grad{Int: i32(sizeW), Scale: 1, Max: f32(2)}
		if n := alloctest.PerRun(5, func() {
			e.ConvForwardTaps(y, x, w, nil, nil, c, ActReLU)
			e.ConvBackwardInputTaps(dx, y, w, c, false)
			e.ConvBackwardWeightLanesTaps(grad, x, y, c, rows)
		}); n > 0 {
			t.Errorf("convolution %d: %v allocations", i, n)
		}
	}
}

// BenchmarkConvTaps times the three passes of convolutions of ResNets on one thread, for two lanes of four images. It
// compares float32 with each variant of the int8 kernels, all quantization included.
//
//	go test ./pkg/tensor -run '^$' -bench ConvTaps
func BenchmarkConvTaps(b *testing.B) {
	for _, s := range [][5]int{ // input channels, filters, kernel, stride, side
		{64, 64, 3, 1, 56}, {128, 128, 3, 1, 28}, {256, 256, 3, 1, 14}, {512, 512, 3, 1, 7}, {256, 512, 3, 2, 14}, {64, 256, 1, 1, 56}, {1024, 256, 1, 1, 14},
	} {
		c := Conv{N: 8, InC: s[0], OutC: s[1], KH: s[2], KW: s[2], PadH: s[2] / 2, PadW: s[2] / 2, StrideH: s[3], StrideW: s[3], H: s[4], W: s[4], Groups: 1}
		last := c
		last.XLast, last.YLast = true, true

		sizeX, sizeY, sizeW := c.size()
		x, dy, w, y, dx := normals(1, sizeX), normals(2, sizeY), normals(3, sizeW), f32(sizeY), f32(sizeX)
		grad, rows := &Grad{Int: i32(sizeW), Scale: 1, Max: f32(2)}, []int{0, 4, 8}
		run := func(name string, pass func()) {
			b.Run(fmt.Sprintf("%d-%d-k%d-s%d-%d/%s", s[0], s[1], s[2], s[3], s[4], name), func(b *testing.B) {
				pass()
				for b.Loop() {
					pass()
				}
			})
		}

		for _, isa := range ISAs()[min(1, len(ISAs())-1):] {
			e := int8Engine(b, isa, nil, 1)
			run(isa+"/float32/y", func() { e.ConvForward(y, x, w, nil, c, ActNone) })
			run(isa+"/float32/dx", func() { e.ConvBackwardInput(dx, dy, w, c) })
			run(isa+"/float32/dw", func() { e.ConvBackwardWeightLanes(grad, x, dy, c, rows) })

			for _, k := range int8Variants(isa) {
				e := int8Engine(b, isa, k, 1)
				run(k.name+"/int8/y", func() { e.ConvForwardTaps(y, x, w, nil, nil, last, ActNone) })
				run(k.name+"/int8/dx", func() { e.ConvBackwardInputTaps(dx, dy, w, last, false) })
				run(k.name+"/int8/dw", func() { e.ConvBackwardWeightLanesTaps(grad, x, dy, last, rows) })
			}
		}
	}
}
