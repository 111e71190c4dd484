package bitpack

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// numbers returns n random integers of a width, shifted left.
func numbers(rng *rand.Rand, n, width, shift int) []int32 {
	v := make([]int32, n)
	for i := range v {
		v[i] = int32(rng.Uint32()) >> (32 - width) << shift
	}
	return v
}

func roundTrip(t *testing.T, v []int32) (size int) {
	t.Helper()
	packed, got := Append(nil, v), slices.Repeat([]int32{7}, len(v))
	for _, after := range []string{"", "the next vector"} {
		if rest, err := Decode(got, append(packed, after...)); err != nil || string(rest) != after || !slices.Equal(got, v) {
			t.Fatalf("%v came back as %v, then %q: %v", v, got, rest, err)
		}
	}
	return len(packed)
}

func TestEveryWidthAndShift(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for width := 1; width <= 32; width++ {
		for shift := 0; width+shift <= 32; shift++ {
			v := numbers(rng, 2*Block, width, shift)
			if got, want := roundTrip(t, v), 2*(1+min(shift, 1)+8*width); got != want || Width(v) != width+shift {
				t.Errorf("width %d, shift %d: %d bytes and width %d, want %d bytes", width, shift, got, Width(v), want)
			}
			roundTrip(t, v[:rng.IntN(len(v))])
		}
	}
}

func TestZerosTakeNoRoom(t *testing.T) {
	v := make([]int32, 100_001)
	v[50_000] = -1
	if got := roundTrip(t, v); got != 3+9+3 {
		t.Errorf("%d bytes, want two runs and a block of one bit", got)
	}
}

func TestDamagedBytes(t *testing.T) {
	v := slices.Concat(numbers(rand.New(rand.NewPCG(1, 2)), Block, 5, 3), make([]int32, 2*Block), []int32{1})
	packed := Append(nil, v)
	long := make([]byte, 1000)
	all := [][]byte{{0, 0}, {0, 5}, {0, 128}, append([]byte{33}, long...), append([]byte{shifted, 1}, long...), append([]byte{shifted + 30, 3}, long...)}
	for n := range packed {
		all = append(all, packed[:n])
	}
	for _, b := range all {
		if _, err := Decode(v, b); !errors.Is(err, ErrCorrupt) {
			t.Errorf("% x: %v, want ErrCorrupt", b[:min(len(b), 8)], err)
		}
	}
}

func TestRound(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, width := range []int{2, 4, 8, 16} {
		for top := 1; top <= 30; top++ {
			v := numbers(rng, 3*Block+5, top, 0)
			got := slices.Clone(v)
			Round(got, width)
			for i := range v {
				if off := math.Abs(float64(got[i] - v[i])); off >= math.Ldexp(1, top-width+1) || top <= width && off > 0 {
					t.Fatalf("%d bits to %d: %d became %d", top, width, v[i], got[i])
				}
			}
			again := slices.Clone(got)
			if Round(again, width); !slices.Equal(again, got) || len(Append(nil, got)) > 4*(2+8*width) {
				t.Fatalf("%d bits to %d: %d bytes; rounded again it is equal: %t", top, width, len(Append(nil, got)), slices.Equal(again, got))
			}
		}
	}
}

// Numbers keep their mean, also the largest and those far below the resolution, while others in the block vary.
func TestRoundIsUnbiased(t *testing.T) {
	const draws, resolution = 40_000, 256
	rng, want := rand.New(rand.NewPCG(1, 2)), []int32{1023, -1024, 900, 5, -5, 0, 100}
	sums := make([]float64, len(want))
	for range draws {
		v := append(slices.Clone(want), numbers(rng, Block-len(want), 6, 0)...)
		Round(v, 4)
		for i := range sums {
			sums[i] += float64(v[i])
		}
	}
	for i, x := range want {
		if mean := sums[i] / draws; math.Abs(mean-float64(x)) > 4*resolution/2/math.Sqrt(draws) {
			t.Errorf("%d is %.1f on average", x, mean)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(Append(nil, []int32{1, -200, math.MinInt32}), uint16(3))
	f.Add(Append(nil, append(make([]int32, 200), 48)), uint16(201))
	f.Fuzz(func(t *testing.T, packed []byte, n uint16) {
		v := make([]int32, n)
		if _, err := Decode(v, packed); err == nil {
			roundTrip(t, v)
		}
	})
}

func BenchmarkCodec(b *testing.B) {
	v := numbers(rand.New(rand.NewPCG(1, 2)), 1<<15, 6, 0)
	packed, scratch := Append(nil, v), slices.Clone(v)
	for name, f := range map[string]func(){
		"append": func() { Append(packed[:0], v) },
		"decode": func() { _, _ = Decode(scratch, packed) },
		"add":    func() { _, _ = Add(scratch, packed) },
		"round":  func() { copy(scratch, v); Round(scratch, 4) },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				f()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(v)), "ns/number")
		})
	}
}
