package bitpack

//go:generate go run -C ../../gen/asmgen . -bitpack ../../numerics/bitpack

import (
	"math/bits"
	"slices"
)

// kernel is the argument of the SIMD kernels. All fields have 8 bytes.
type kernel struct {
	block  *[Block]int32 // the first one
	blocks int           // how many there are; the kernel leaves the number that it has not done
	bytes  *byte         // the encoding
	room   int           // its length; the kernel leaves the length of the rest
	random uint64        // roundPortable's generator
	low    uint64        // roundPortable's mask

	changes, set uint64 // the results of spanKernel: see spanPortable
}

// kernelRoom is the room in which packKernel writes any block. Kernels always read and write eight planes at once.
const kernelRoom = 2 + 5*Block

// span returns the bits of a block that hold information: from shift to top, exclusive.
func span(b *[Block]int32) (top, shift int) {
	k := kernel{block: b}
	if simd() {
		spanKernel(&k)
	} else {
		k.changes, k.set = spanPortable(b)
	}
	return bits.Len32(uint32(k.changes | k.changes>>32)), bits.TrailingZeros32(uint32(k.set | k.set>>32))
}

// appendRun appends whole blocks of v with the kernel, and returns the numbers after them. It stops
// at a block of zeros, and when dst must grow again.
func appendRun(dst []byte, v []int32) ([]byte, []int32) {
	dst = slices.Grow(dst, kernelRoom)
	spare := dst[len(dst):cap(dst)]
	k := kernel{block: (*[Block]int32)(v), blocks: len(v) / Block, bytes: &spare[0], room: len(spare)}
	packKernel(&k)
	return dst[:cap(dst)-k.room], v[(len(v)/Block-k.blocks)*Block:]
}

// addRun adds whole blocks with the kernel, and returns what is left of both slices. It stops
// at zeros, at a header that is not valid, and at planes that end less than Block bytes before src does.
func addRun(v []int32, src []byte) ([]int32, []byte) {
	if !simd() || len(v) < Block || len(src) < Block {
		return v, src
	}
	k := kernel{block: (*[Block]int32)(v), blocks: len(v) / Block, bytes: &src[0], room: len(src)}
	addKernel(&k)
	return v[(len(v)/Block-k.blocks)*Block:], src[len(src)-k.room:]
}
