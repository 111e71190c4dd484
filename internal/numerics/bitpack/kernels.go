package bitpack

//go:generate go run -C ../../gen/asmgen . -bitpack ../../numerics/bitpack

import (
	"math/bits"
	"slices"
)

// kernel holds the arguments and results of the SIMD kernels. Every field is 8 bytes wide.
type kernel struct {
	block  *[Block]int32 // the first block to process
	blocks int           // the number of blocks; on return, the number that remain unprocessed
	bytes  *byte         // the start of the encoded bytes
	room   int           // the length of the byte buffer; on return, the length that remains
	random uint64        // the state of the random number generator for stochastic rounding
	low    uint64        // the mask of the low bits that rounding clears

	changes, set uint64 // the two bit masks that spanKernel returns; spanPortable describes them
}

// kernelRoom is the number of free bytes that packKernel needs to write any block. It exceeds the encoded size because
// the kernels always read and write eight bit planes at once.
const kernelRoom = 2 + 5*Block

// span returns the range of bit positions that must be stored for a block of integers. The bits below position shift
// are 0 in every integer, and the bits from position top on only repeat the sign.
func span(b *[Block]int32) (top, shift int) {
	k := kernel{block: b}
	if simd() {
		spanKernel(&k)
	} else {
		k.changes, k.set = spanPortable(b)
	}
	return bits.Len32(uint32(k.changes | k.changes>>32)), bits.TrailingZeros32(uint32(k.set | k.set>>32))
}

// appendRun packs whole blocks with the SIMD kernel, and returns the extended buffer and the numbers that remain. It
// stops at a block of zeros, or when the buffer has to grow again.
func appendRun(dst []byte, v []int32) ([]byte, []int32) {
	dst = slices.Grow(dst, kernelRoom)
	spare := dst[len(dst):cap(dst)]
	k := kernel{block: (*[Block]int32)(v), blocks: len(v) / Block, bytes: &spare[0], room: len(spare)}
	packKernel(&k)
	return dst[:cap(dst)-k.room], v[(len(v)/Block-k.blocks)*Block:]
}

// addRun decodes whole blocks with the SIMD kernel and adds them to the vector. It returns the unprocessed rest of both
// slices. It stops at a run of zero blocks, at an invalid header, and at a block that ends less than Block bytes before
// the end of the input.
func addRun(v []int32, src []byte) ([]int32, []byte) {
	if !simd() || len(v) < Block || len(src) < Block {
		return v, src
	}
	k := kernel{block: (*[Block]int32)(v), blocks: len(v) / Block, bytes: &src[0], room: len(src)}
	addKernel(&k)
	return v[(len(v)/Block-k.blocks)*Block:], src[len(src)-k.room:]
}
