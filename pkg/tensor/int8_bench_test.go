package tensor

import (
	"fmt"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
)

// BenchmarkInt8 times dense layers on one thread: in float32, with bfloat16 weights, and in int8
// with each variant of the kernels, rotation and quantization included. As in a model, other layers run
// before one runs again: they have 32 million weights in all.
//
//	go test ./pkg/tensor -run '^$' -bench Int8
func BenchmarkInt8(b *testing.B) {
	for _, layer := range [][2]int{{576, 576}, {1536, 576}, {576, 1536}, {4096, 4096}} {
		b.Run(fmt.Sprintf("%dx%d", layer[0], layer[1]), func(b *testing.B) { benchmarkLayer(b, layer[0], layer[1]) })
	}
}

func benchmarkLayer(b *testing.B, out, in int) {
	var arena Arena
	e, size, copies, src := int8Engine(b, "", nil, 1), out*in, 32<<20/(out*in), normals(1, out*in)
	full, half, small := arena.Float32(copies*size), make([]uint16, copies*size), make([]*Int8Matrix, copies)
	machine.PreferLargePages(half)
	for i := range copies {
		copy(full[i*size:], src)
		for j, x := range src {
			half[i*size+j] = bf16(x)
		}
		small[i] = quantized(e, src, out, in)
	}
	for _, g := range append([]Gemm{{M: 1, N: out, K: in, TransB: true}, {M: 16, N: out, K: in, TransB: true}}, bothProducts(512, out, in)...) {
		a, c := arena.Float32(g.M*g.K), arena.Float32(g.M*g.N)
		copy(a, normals(2, len(a)))
		run := func(kind string, product func(i int)) {
			direction := map[bool]string{true: "forward", false: "backward"}[g.TransB]
			b.Run(fmt.Sprintf("%s/tokens=%d/%s", direction, g.M, kind), func(b *testing.B) {
				for i := 0; b.Loop(); i++ {
					product(i % copies)
				}
				b.ReportMetric(2*float64(g.M*size)*float64(b.N)/float64(b.Elapsed().Nanoseconds()), "Gop/s")
			})
		}
		run("float32", func(i int) { e.Gemm(c, a, full[i*size:], g) })
		run("bfloat16", func(i int) { e.GemmBF16(c, a, half[i*size:], g) })
		for _, k := range testedInt8(e.ISA()) {
			e.k.int8 = k
			run("int8-"+k.name, func(i int) { e.GemmInt8(c, a, small[i], g) })
			run("mixed-"+k.name, func(i int) { e.GemmInt8Mixed(c, a, small[i], g) })
		}
	}
}

func BenchmarkQuantizeInt8(b *testing.B) {
	const n = 2048
	e, src, w := int8Engine(b, "", nil, 1), normals(1, n*n), NewInt8Matrix(n, n)
	for b.Loop() {
		e.QuantizeInt8(w, src, 0, n)
	}
	b.ReportMetric(n*n*float64(b.N)/b.Elapsed().Seconds()/1e6, "Mweights/s")
}

// BenchmarkConvInt8 times the forward pass of convolutions of ResNets on one thread, for 8 images: in
// float32 with planes, and in int8 with channels last.
func BenchmarkConvInt8(b *testing.B) {
	for _, s := range [][5]int{ // input channels, filters, kernel, stride, side
		{64, 64, 1, 1, 56}, {64, 256, 1, 1, 56}, {256, 64, 1, 1, 56}, {128, 512, 1, 1, 28}, {512, 128, 1, 1, 28}, {256, 1024, 1, 1, 14}, {2048, 512, 1, 1, 7},
		{64, 128, 1, 2, 56}, {64, 128, 3, 2, 56}, {256, 512, 3, 2, 14}, {64, 64, 3, 1, 56}, {128, 128, 3, 1, 28}, {256, 256, 3, 1, 14}, {512, 512, 3, 1, 7},
	} {
		c := Conv{N: 8, InC: s[0], OutC: s[1], KH: s[2], KW: s[2], PadH: s[2] / 2, PadW: s[2] / 2, StrideH: s[3], StrideW: s[3], H: s[4], W: s[4], Groups: 1}
		sizeX, sizeY, sizeW := c.size()
		e, x, y, w, last := int8Engine(b, "", nil, 1), normals(1, sizeX), f32(sizeY), normals(2, sizeW), c
		last.XLast, last.YLast = true, true
		small := quantized(e, w, c.OutC, c.depth())
		run := func(kind string, forward func()) {
			b.Run(fmt.Sprintf("%d-%d-k%d-s%d-%d/%s", s[0], s[1], s[2], s[3], s[4], kind), func(b *testing.B) {
				forward()
				for b.Loop() {
					forward()
				}
			})
		}
		run("float32", func() { e.ConvForward(y, x, w, nil, c, ActNone) })
		run("int8", func() { e.ConvForwardInt8(y, x, small, nil, last, ActNone) })
	}
}

// BenchmarkMixed times the three products of a dense layer on one thread, in float32 and with each variant
// of the mixed kernels, all quantization included. Lanes have 128 rows. As in BenchmarkInt8, the weights
// and their gradient are not in the caches.
//
//	go test ./pkg/tensor -run '^$' -bench Mixed
func BenchmarkMixed(b *testing.B) {
	for _, isa := range ISAs()[min(1, len(ISAs())-1):] {
		for _, s := range [][3]int{{1536, 384, 128}, {384, 1536, 512}, {3072, 768, 1024}, {512, 128, 6272}} {
			b.Run(fmt.Sprintf("%s/%dx%d/rows=%d", isa, s[0], s[1], s[2]), func(b *testing.B) { benchmarkMixed(b, isa, s[0], s[1], s[2]) })
		}
	}
}

func benchmarkMixed(b *testing.B, isa string, out, in, rows int) {
	var arena Arena
	e, size, copies, lanes := int8Engine(b, isa, nil, 1), out*in, 16<<20/(out*in), []int{0}
	filled := func(n, times int) []float32 {
		all, src := arena.Float32(n*times), normals(1, n)
		for i := range times {
			copy(all[i*n:], src)
		}
		return all
	}
	w, dw, x, dy, c := filled(size, copies), integers(filled(size, copies)), filled(rows*in, 1), filled(rows*out, 1), filled(rows*max(in, out), 1)
	for at := 128; at <= rows; at += 128 {
		lanes = append(lanes, at)
	}
	grad := Grad{Scale: 1, Max: f32(len(lanes))}
	run := func(kind string, gemm func(c, a, b []float32, g Gemm), gemmLanes func(*Grad, []float32, []float32, int, int, []int)) {
		for i, product := range []func(at int){
			func(at int) { gemm(c, x, w[at:], Gemm{M: rows, N: out, K: in, TransB: true}) },
			func(at int) { gemm(c, dy, w[at:], Gemm{M: rows, N: in, K: out}) },
			func(at int) { grad.Int = dw[at:]; gemmLanes(&grad, dy, x, out, in, lanes) },
		} {
			b.Run([]string{"y", "dx", "dw"}[i]+"/"+kind, func(b *testing.B) {
				for i := 0; b.Loop(); i++ {
					product(i % copies * size)
				}
				b.ReportMetric(2*float64(rows*size)*float64(b.N)/float64(b.Elapsed().Nanoseconds()), "Gop/s")
			})
		}
	}
	run("float32", e.Gemm, e.GemmLanes)
	for _, e.k.int8 = range testedInt8(isa) {
		run("mixed-"+e.k.int8.name, e.GemmMixed, e.GemmLanesMixed)
	}
}
