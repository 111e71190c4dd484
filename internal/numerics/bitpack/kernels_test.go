package bitpack

import (
	"bytes"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestKernelsEqualPortableGo(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var v []int32
	var want []byte
	for top := 1; top <= 32; top++ {
		for shift := range top {
			b := numbers(rng, Block, top-shift, shift)
			v, want = append(v, b...), appendBlock(want, (*[Block]int32)(b), top, shift)
		}
	}
	if got := Append(nil, v); !bytes.Equal(got, want) {
		t.Error("the bytes differ")
	}
	got := slices.Repeat([]int32{-3}, len(v))
	left, rest := addRun(got, append(want, make([]byte, Block)...))
	if simd() && (len(left) > 0 || len(rest) != Block || !slices.EqualFunc(got, v, func(sum, x int32) bool { return sum == x-3 })) {
		t.Errorf("the sums differ; %d numbers and %d bytes are left", len(left), len(rest))
	}
}

// A block of 25 bits has one plane in its last group, so the kernel writes seven more.
func TestAppendStaysWithinTheCapacity(t *testing.T) {
	for _, width := range []int{3, 25, 32} {
		v := numbers(rand.New(rand.NewPCG(1, 2)), 4*Block, width, 0)
		for room := range 4 * kernelRoom {
			memory := bytes.Repeat([]byte{0xa5}, room+kernelRoom)
			if Append(memory[:0:room], v); bytes.Count(memory[room:], []byte{0xa5}) != kernelRoom {
				t.Fatalf("numbers of %d bits went beyond %d bytes", width, room)
			}
		}
	}
}

// The kernel leaves a block to the portable Go if it would read beyond the bytes, or if its header is not valid.
func TestAddKernelStops(t *testing.T) {
	for _, src := range [][]byte{
		append([]byte{1}, make([]byte, 8+Block-1)...), append([]byte{shifted + 9, 1}, make([]byte, 72+Block-1)...),
		append([]byte{33}, make([]byte, 2000)...), append([]byte{shifted + 1, 255}, make([]byte, 2000)...),
	} {
		if _, rest := addRun(make([]int32, Block), src); len(rest) != len(src) {
			t.Errorf("the kernel took the block % x of %d bytes", src[:2], len(src))
		}
	}
}

func TestSpanSeesEveryNumber(t *testing.T) {
	for i := range Block {
		for x, want := range map[int32][2]int{0: {0, 32}, -1: {1, 0}, 1: {2, 0}, 40: {7, 3}, -64: {7, 6}, math.MinInt32: {32, 31}, math.MaxInt32: {32, 0}} {
			var b [Block]int32
			b[i] = x
			if top, shift := span(&b); [2]int{top, shift} != want {
				t.Errorf("%d at %d: top %d and shift %d, want %v", x, i, top, shift, want)
			}
		}
	}
}

func TestRoundKernelEqualsPortableGo(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for i := 0; i < 3000 && simd(); i++ {
		got, random, low := numbers(rng, Block, 31, 0), rng.Uint64(), int32(1)<<(1+i%30)-1
		want := slices.Clone(got)
		roundPortable(want, random, low)
		if roundKernel(&kernel{block: (*[Block]int32)(got), random: random, low: uint64(low)}); !slices.Equal(got, want) {
			t.Fatalf("generator %#x, mask %#x: %v, want %v", random, low, got, want)
		}
	}
}

func TestAdd(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	terms := slices.Concat(numbers(rng, 3*Block, 11, 2), make([]int32, 2*Block), numbers(rng, Block+5, 4, 0))
	got := numbers(rng, len(terms), 32, 0)
	want := slices.Clone(got)
	for i, x := range terms {
		want[i] += x
	}
	if rest, err := Add(got, Append(nil, terms)); err != nil || len(rest) > 0 || !slices.Equal(got, want) {
		t.Errorf("sums %v, want %v; %d bytes are left: %v", got, want, len(rest), err)
	}
}
