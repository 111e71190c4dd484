package imagefile

import "encoding/binary"

// The resizing kernels process eight pixels at a time in 64-bit words (SIMD within a register). Each word accumulates
// two 32-bit sums, and these masks apply to both halves.
const (
	lowBits  = 1<<32 | 1
	lowBytes = 255 * lowBits
	// bias is added to each weighted sum. It rounds the sum to nearest, and offsets the resulting pixel by 256. The
	// offset keeps a negative sum from borrowing from the other sum in the same word.
	bias = (256<<weightBits + 1<<(weightBits-1)) * lowBits
)

// weighRows computes one output row as a weighted sum of the first rows of src, with one weight per row. The rows are
// stride bytes apart.
func weighRows(out, src []byte, stride int, weights []int32) {
	x := 0
	for ; x+8 <= len(out); x += 8 {
		binary.LittleEndian.PutUint64(out[x:x+8], weigh8(src[x:], stride, weights))
	}
	for ; x < len(out); x++ {
		sum := uint64(bias)
		for k, w := range weights {
			sum += uint64(w) * uint64(src[k*stride+x])
		}
		out[x] = byte(clipSums(sum))
	}
}

func weigh8(src []byte, stride int, weights []int32) uint64 {
	var a, b, c, d uint64
	at := 0
	for _, weight := range weights {
		w, v := uint64(weight), binary.LittleEndian.Uint64(src[at:at+8])
		a += w * (v & lowBytes)
		b += w * (v >> 8 & lowBytes)
		c += w * (v >> 16 & lowBytes)
		d += w * (v >> 24 & lowBytes)
		at += stride
	}
	return clipSums(a+bias) | clipSums(b+bias)<<8 | clipSums(c+bias)<<16 | clipSums(d+bias)<<24
}

// clipSums converts the two biased 32-bit sums in a word to pixels, clamped to the range 0 to 255. Each pixel is
// returned in the low byte of its half.
func clipSums(sums uint64) uint64 {
	within, above := sums>>(weightBits+8)&lowBits, sums>>(weightBits+9)&lowBits
	return (sums>>weightBits)&(255*within) | 255*above
}

// transpose copies the rows × columns matrix src to dst, transposed.
func transpose(dst []byte, dstStride int, src []byte, srcStride, rows, columns int) {
	if rows < 8 || columns < 8 {
		for y := range rows {
			for x := range columns {
				dst[x*dstStride+y] = src[y*srcStride+x]
			}
		}
		return
	}

	for y := 0; y < rows; y += 8 {
		for x := 0; x < columns; x += 8 {
			// Move the blocks at the edges back so that they are full. They then overlap their neighbors.
			y, x := min(y, rows-8), min(x, columns-8)
			transpose8(dst[x*dstStride+y:], dstStride, src[y*srcStride+x:], srcStride)
		}
	}
}

// transpose8 transposes a matrix of 8×8 bytes by swapping sub-blocks of size 4, then 2, then 1.
func transpose8(dst []byte, dstStride int, src []byte, srcStride int) {
	var rows [8]uint64
	for i := range 4 {
		top, bottom := i*srcStride, (i+4)*srcStride
		rows[i], rows[i+4] = exchange(binary.LittleEndian.Uint64(src[top:top+8]), binary.LittleEndian.Uint64(src[bottom:bottom+8]), 32, 0xffffffff)
	}
	for i := 0; i <= 4; i += 4 {
		a, c := exchange(rows[i], rows[i+2], 16, 0x0000ffff0000ffff)
		b, d := exchange(rows[i+1], rows[i+3], 16, 0x0000ffff0000ffff)
		rows[i], rows[i+1] = exchange(a, b, 8, 0x00ff00ff00ff00ff)
		rows[i+2], rows[i+3] = exchange(c, d, 8, 0x00ff00ff00ff00ff)
	}
	for i := range rows {
		binary.LittleEndian.PutUint64(dst[i*dstStride:i*dstStride+8], rows[i])
	}
}

// exchange swaps bits between two words: the bits of b under mask, and the bits of a under mask<<shift.
func exchange(a, b uint64, shift uint, mask uint64) (uint64, uint64) {
	differing := (a>>shift ^ b) & mask
	return a ^ differing<<shift, b ^ differing
}
