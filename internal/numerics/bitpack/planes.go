package bitpack

import (
	"encoding/binary"
	"unsafe"
)

// A bit plane is a 64-bit word that holds one bit position of all numbers in a block. The code builds eight planes at
// once: it gathers the same byte of every number into eight words, and then transposes their bits. All loops process a
// pair of 32-bit numbers in one uint64.

// both is the factor that copies a 32-bit constant into both halves of a uint64.
const both = 1<<32 + 1

func pairs(b *[Block]int32) *[Block / 2]uint64 { return (*[Block / 2]uint64)(unsafe.Pointer(b)) }

// spanPortable finds out which bit positions a block of integers uses, in plain Go. It scans two integers per 64-bit
// word, and returns two bit masks. The first mask marks each bit that differs from the next lower bit in at least one
// word. The second marks each bit that is 1 in at least one word.
func spanPortable(b *[Block]int32) (changes, set uint64) {
	p := pairs(b)
	for i := range 8 {
		w, x, y, z := p[i], p[8+i], p[16+i], p[24+i]
		changes |= (w ^ w<<1) | (x ^ x<<1) | (y ^ y<<1) | (z ^ z<<1)
		set |= w | x | y | z
	}
	return changes, set
}

// appendPlanes encodes a block as bit planes, each of which is a 64-bit word that holds the same bit of all 64
// integers. It appends the planes for the bit positions in [shift, top), in groups of eight, starting with the highest
// group.
func appendPlanes(dst []byte, b *[Block]int32, top, shift int) []byte {
	const mask = 0xff * both
	for p := pairs(b); top > shift; top -= 8 {
		var t [8]uint64
		from := max(top-8, shift) & 31
		for i := range t {
			t[i] = p[i]>>from&mask | p[8+i]>>from&mask<<8 | p[16+i]>>from&mask<<16 | p[24+i]>>from&mask<<24
		}
		transpose(&t)
		for _, plane := range t[:top-from] {
			dst = binary.LittleEndian.AppendUint64(dst, plane)
		}
	}
	return dst
}

// readPlanes is the inverse of appendPlanes.
func readPlanes(b *[Block]int32, src []byte, top, shift int) {
	const mask, flip = 0xff * both, 1 << 31 * both
	for p, signed := pairs(b), true; top > shift; top, signed = top-8, false {
		var t [8]uint64
		from := max(top-8, shift)
		for i := range t[:top-from] {
			t[i], src = binary.LittleEndian.Uint64(src), src[8:]
		}
		// Flip the sign bit. The loop below can then sign-extend the two 32-bit integers in a word at once, by adding
		// and removing a bias, without a carry from one integer into the other.
		if signed {
			t[top-from-1] = ^t[top-from-1]
		}
		transpose(&t)
		// Multiplying by the first value, 2^from, shifts a byte to its bit position. That is faster than a shift by a
		// variable amount.
		up, bias := uint64(1)<<from, uint64(1<<31-1<<(top-1))*both
		for i, x := range &t {
			w, x, y, z := x&mask*up, x>>8&mask*up, x>>16&mask*up, x>>24&mask*up
			if signed {
				p[i], p[8+i], p[16+i], p[24+i] = (w+bias)^flip, (x+bias)^flip, (y+bias)^flip, (z+bias)^flip
			} else {
				p[i], p[8+i], p[16+i], p[24+i] = p[i]|w, p[8+i]|x, p[16+i]|y, p[24+i]|z
			}
		}
	}
}

// transpose exchanges bit k of every byte of word i with bit i of that byte of word k.
func transpose(t *[8]uint64) {
	const ones, twos, fours = 0x5555555555555555, 0x3333333333333333, 0x0f0f0f0f0f0f0f0f
	a, b := swap(t[0], t[1], 1, ones)
	c, d := swap(t[2], t[3], 1, ones)
	a, c = swap(a, c, 2, twos)
	b, d = swap(b, d, 2, twos)
	e, f := swap(t[4], t[5], 1, ones)
	g, h := swap(t[6], t[7], 1, ones)
	e, g = swap(e, g, 2, twos)
	f, h = swap(f, h, 2, twos)
	t[0], t[4] = swap(a, e, 4, fours)
	t[1], t[5] = swap(b, f, 4, fours)
	t[2], t[6] = swap(c, g, 4, fours)
	t[3], t[7] = swap(d, h, 4, fours)
}

// swap exchanges the bits of y that the mask selects with the bits of x that lie distance positions higher.
func swap(x, y uint64, distance uint, mask uint64) (uint64, uint64) {
	differ := (x>>distance ^ y) & mask
	return x ^ differ<<distance, y ^ differ
}
