package tensor

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"
	"unsafe"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// opNamed returns an element by element kernel of an instruction set, whose argument is a T.
func opNamed[T vector | vectorTile](k *kernels, name string) func(*T) {
	f, _ := reflect.TypeOf(k.vectors).FieldByName(name)
	return *(*func(*T))(unsafe.Add(unsafe.Pointer(&k.vectors), f.Offset))
}

// strange is any float32 now and then, a usual one mostly.
func strange(r *rand.Rand) float32 {
	if r.IntN(10) == 0 {
		return math.Float32frombits(r.Uint32())
	}
	return value(r) * 4
}

// TestKernelsAgree runs every element by element kernel with every length and
// offset on each instruction set, with guards round outputs, and compares bits.
func TestKernelsAgree(t *testing.T) {
	tier.Compute(t)
	all := available()
	for field := range reflect.TypeOf(all[0].vectors).Fields() {
		name, runKernel := field.Name, runKernel
		if field.Type == reflect.TypeFor[func(*vectorTile)]() {
			runKernel = runTileKernel
		}
		t.Run(name, func(t *testing.T) {
			for n := range 70 {
				if tier.Sampling() && n > 35 && n < 62 {
					continue
				}
				for seed := range uint64(2) {
					var want *run
					for _, k := range all {
						got := runKernel(t, k, name, n, seed)
						if want == nil {
							want = got
							continue
						}
						for i := range want.out {
							mustEqual(t, fmt.Sprintf("%s n=%d output %d", k.name, n, i), got.out[i], want.out[i])
						}
						mustEqual(t, fmt.Sprintf("%s n=%d part 0", k.name, n), got.v.part0[:], want.v.part0[:])
						mustEqual(t, fmt.Sprintf("%s n=%d part 1", k.name, n), got.v.part1[:], want.v.part1[:])
					}
				}
			}
		})
	}
}

type run struct {
	v   vector
	out [9][]float32
}

func runKernel(t *testing.T, k *kernels, name string, n int, seed uint64) *run {
	r := rand.New(rand.NewPCG(seed, uint64(n)))
	out := &run{}
	v := &out.v
	v.n, v.masks = n, k.masks
	for i, p := range []*unsafe.Pointer{&v.x, &v.y, &v.z, &v.u, &v.a, &v.b} {
		in, _ := guarded(t, r, 2*n)
		for j := range in {
			in[j] = strange(r)
			if name == "opMaxPoolBack" && i == 1 {
				in[j] = math.Float32frombits(uint32(2*j + r.IntN(4)))
			}
		}
		*p = start(in)
		out.out[3+i] = in // some kernels replace their inputs
	}
	var checks []func(string)
	width := n
	if name == "opMaxPoolBack" || name == "opJoin" || name == "opWiden" {
		width = 2 * n
	}
	for i, p := range []*unsafe.Pointer{&v.p, &v.q, &v.r} {
		var check func(string)
		out.out[i], check = guarded(t, r, width)
		checks = append(checks, check)
		*p = start(out.out[i])
	}
	for _, s := range []*uint64{&v.s0, &v.s1, &v.s2, &v.s3, &v.s4, &v.s5, &v.s6, &v.s7, &v.s8} {
		*s = bits(value(r))
	}
	if name == "opMaxPoolBack" {
		v.s0, v.s1 = 0, 2
	}
	opNamed[vector](k, name)(v)
	for _, check := range checks {
		check(fmt.Sprintf("%s n=%d", k.name, n))
	}
	return out
}

// runTileKernel runs a kernel over 1 to 3 rows, which have gaps between them. With an odd seed they grow.
func runTileKernel(t *testing.T, k *kernels, name string, n int, seed uint64) *run {
	r := rand.New(rand.NewPCG(seed, uint64(n)))
	out := &run{}
	tile := vectorTile{rows: 1 + n%3, growth: int(seed % 2)}
	tile.n, tile.masks, tile.s2, tile.s4 = n, k.masks, bits(value(r)), bits(value(r))
	tile.s0 = bits(value(r))

	var checks []func(string)
	place := func(size int) unsafe.Pointer {
		x, check := guarded(t, r, size)
		for i := range x {
			x[i] = strange(r)
		}
		out.out[len(checks)], checks = x, append(checks, check)
		return start(x)
	}
	steps := []*uintptr{&tile.xStep, &tile.yStep, &tile.zStep, &tile.uStep, &tile.pStep}
	for i, p := range []*unsafe.Pointer{&tile.x, &tile.y, &tile.z, &tile.u, &tile.p} {
		step := n + tile.rows + i
		*p, *steps[i] = place(tile.rows*step), uintptr(4*step)
	}
	tile.q = place(tile.rows * int(tile.pStep) / 4)
	tile.ofRow0, tile.ofRow1, tile.totals = place(tile.rows), place(tile.rows), place(tile.rows)

	opNamed[vectorTile](k, name)(&tile)
	for _, check := range checks {
		check(fmt.Sprintf("%s n=%d", k.name, n))
	}
	for i, total := range out.out[len(checks)-1] {
		if name == "opRowsMax" && total == 0 { // its sign is unspecified
			out.out[len(checks)-1][i] = 0
		}
	}
	return out
}
