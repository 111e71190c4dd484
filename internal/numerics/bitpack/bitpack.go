// Package bitpack compresses vectors of integers by storing each block of 64 in as few bits as it needs.
//
// A block omits the high bits that only repeat the sign, and the low bits that are 0 in all of its numbers. Each
// remaining bit position is stored as a bit plane, a 64-bit word with that bit of every number. A block's header has
// one of three forms:
//
//	width 1 to 32       1 byte, then width bit planes of 8 bytes
//	128 + width, shift  2 bytes, then the planes; the numbers are multiples of 2^shift
//	0, n                n blocks of zeros; n is a varint
//
// The encoding is lossless, so partial sums can be packed on their way through an all-reduce without changing the
// result. Only [Round] loses bits.
//
// The SIMD kernels (kernels.go) produce the same bytes and numbers as the portable Go code (planes.go). BenchmarkCodec
// measures both.
package bitpack

import (
	"encoding/binary"
	"errors"
)

// Block is the number of integers that are packed with the same bit width. The last block of a vector is padded with
// zeros.
const Block = 64

// shifted is a flag in the first header byte of an encoded block. It means that a second byte follows, with the number
// of low zero bits that were omitted from every integer.
const shifted = 128

// ErrCorrupt means that the input is not a valid encoding of a vector of the expected length.
var ErrCorrupt = errors.New("the bit-packed integers are corrupt")

// Append appends the encoding of v to dst. That takes at most 2+4*Block bytes for each block.
// It may overwrite the spare capacity of dst.
func Append(dst []byte, v []int32) []byte {
	var padded [Block]int32
	zeros := uint64(0)
	for len(v) > 0 {
		b := first(v, &padded)
		switch top, shift := span(b); {
		case top == 0:
			zeros++
		case simd() && len(v) >= Block:
			dst, v = appendRun(appendZeros(dst, zeros), v)
			zeros = 0
			continue
		default:
			dst, zeros = appendBlock(appendZeros(dst, zeros), b, top, shift), 0
		}
		v = v[min(Block, len(v)):]
	}
	return appendZeros(dst, zeros)
}

// appendBlock appends the header and the bit planes of a block that is not all zeros.
func appendBlock(dst []byte, b *[Block]int32, top, shift int) []byte {
	if shift == 0 {
		dst = append(dst, byte(top))
	} else {
		dst = append(dst, byte(shifted+top-shift), byte(shift))
	}
	return appendPlanes(dst, b, top, shift)
}

func appendZeros(dst []byte, blocks uint64) []byte {
	if blocks == 0 {
		return dst
	}
	return binary.AppendUvarint(append(dst, 0), blocks)
}

// Decode fills v from the encoding at the start of src, and returns the bytes after it. Its only error is ErrCorrupt.
func Decode(v []int32, src []byte) (rest []byte, err error) {
	clear(v)
	return Add(v, src)
}

// Add decodes a vector like Decode, but adds it to v instead of overwriting v. Sums wrap around on overflow.
func Add(v []int32, src []byte) (rest []byte, err error) {
	var terms [Block]int32
	for v, src = addRun(v, src); len(v) > 0; v, src = addRun(v, src) {
		if len(src) < 2 {
			return nil, ErrCorrupt
		}
		if src[0] == 0 {
			blocks, size := binary.Uvarint(src[1:])
			if size <= 0 || blocks == 0 || blocks > uint64((len(v)+Block-1)/Block) {
				return nil, ErrCorrupt
			}
			v, src = v[min(int(blocks)*Block, len(v)):], src[1+size:]
			continue
		}
		if src, err = decodeBlock(&terms, src); err != nil {
			return nil, err
		}
		n := min(Block, len(v))
		for i, x := range terms[:n] {
			v[i] += x
		}
		v = v[n:]
	}
	return src, nil
}

// decodeBlock decodes a block that is not all zeros. The input must have at least two bytes.
func decodeBlock(b *[Block]int32, src []byte) (rest []byte, err error) {
	width, shift, src := int(src[0]), 0, src[1:]
	if width >= shifted {
		width, shift, src = width-shifted, int(src[0]), src[1:]
	}
	if width == 0 || width+shift > 32 || len(src) < 8*width {
		return nil, ErrCorrupt
	}
	readPlanes(b, src, width+shift, shift)
	return src[8*width:], nil
}

// first returns the first Block integers of v as an array. If v is shorter than that, it is copied into the second
// argument, which must be all zeros and so provides the padding.
func first(v []int32, padded *[Block]int32) *[Block]int32 {
	if len(v) >= Block {
		return (*[Block]int32)(v)
	}
	copy(padded[:], v)
	return padded
}

// Width returns the number of bits, including the sign bit, that the numbers in the first block of v need. It returns 0
// if they are all zero.
func Width(v []int32) int {
	var padded [Block]int32
	top, _ := span(first(v, &padded))
	return top
}
