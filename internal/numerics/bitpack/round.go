package bitpack

import "math/bits"

// Round quantizes a vector in place, so that every block packs into the given width of 2 to 32 bits. Each block is
// rounded to multiples of the smallest power of two that achieves this. The magnitude of the numbers must be at most
// 2^30, or the result may wrap around.
//
// The rounding is stochastic, and therefore unbiased. Its random numbers are seeded with a hash of the block, so every
// machine rounds a block in the same way. Rounding a block again changes nothing.
func Round(v []int32, width int) {
	var padded [Block]int32
	for ; len(v) > 0 && width < 32; v = v[min(Block, len(v)):] {
		if top, shift := span(first(v, &padded)); top-shift > width {
			roundBlock(v[:min(Block, len(v))], top-width, width)
		}
	}
}

// These are the constants of the wyrand random number generator.
const (
	increment = 0xa0761d6478bd642f
	key       = 0xe7037ed1a0b428db
)

// roundBlock applies stochastic rounding to a block of integers, so that the given number of low bits become 0. It
// clears one more bit if a number that is rounded up might no longer fit into the given bit width.
func roundBlock(b []int32, drop, width int) {
	var largest int32
	var random uint64
	for _, x := range b {
		largest, random = max(largest, x), bits.RotateLeft64(random, 7)+uint64(x)
	}
	if largest > (1<<(width-1)-1)<<drop {
		drop++
	}
	low := int32(1)<<drop - 1
	if simd() && len(b) == Block {
		roundKernel(&kernel{block: (*[Block]int32)(b), random: random, low: uint64(low)})
	} else {
		roundPortable(b, random, low)
	}
}

// roundPortable implements stochastic rounding in plain Go. It adds a random value to the low bits that the mask
// selects, and then clears those bits.
func roundPortable(b []int32, random uint64, low int32) {
	for i, x := range b {
		random += increment
		high, mixed := bits.Mul64(random, random^key)
		b[i] = (x + int32(high^mixed)&low) &^ low
	}
}
