package imagefile

import "math"

// resampling describes how one axis of an image is resized and cropped. First, the source range [start, start+length)
// is scaled to the length in the field resized. Then the range [skip, skip+count) of that result is kept.
//
// As in Pillow, the filter widens when an image shrinks (antialiasing), and the weights are fixed-point numbers. One
// axis is resized and rounded before the other. Every machine computes the same bytes.
type resampling struct {
	start, length int
	resized       int
	skip, count   int
}

// weightBits is the number of fractional bits in a filter weight. It is small enough that a weighted sum of 8-bit
// pixels fits in 32 bits.
const weightBits = 22

// taps holds the filter weights for one output pixel. They apply to consecutive source pixels, and the field first is
// the index of the first such pixel.
type taps struct {
	first  int
	weight []int32
}

// taps computes the filter weights for each output pixel that remains after cropping.
func (r resampling) taps(bicubic bool) []taps {
	filter, support := triangle, 1.0
	if bicubic {
		filter, support = cubic, 2.0
	}
	out := make([]taps, r.count)
	scale := float64(r.length) / float64(r.resized)
	reach := float64(max(scale, 1) * support)
	for i := range out {
		center := float64((float64(r.skip+i) + 0.5) * scale)
		first := max(int(center-reach+0.5), 0)
		raw := make([]float64, min(int(center+reach+0.5), r.length)-first)
		total := 0.0
		for k := range raw {
			raw[k] = filter(math.Abs(float64(first+k)-center+0.5) / max(scale, 1))
			total += raw[k]
		}
		out[i] = taps{first: r.start + first, weight: make([]int32, len(raw))}
		for k, w := range raw {
			out[i].weight[k] = int32(math.Round(w / total * (1 << weightBits)))
		}
	}
	return out
}

// triangle evaluates the bilinear filter at distance d from its center.
func triangle(d float64) float64 { return max(0, 1-d) }

// cubic evaluates Keys' bicubic filter, with a = -0.5, at distance d from its center.
func cubic(d float64) float64 {
	if d < 1 {
		return float64((float64(1.5*d)-2.5)*d*d) + 1
	}
	rest := max(0, 2-d)
	return float64(-0.5 * (d - 1) * rest * rest)
}

// resizer returns a function that resizes and crops one channel from src into dst. The rows of src are stride bytes
// apart.
func (o Resize) resizer(stride int, across, down resampling) func(dst, src []byte) {
	w := across.count
	// If neither axis is scaled, cropping is just a copy.
	if across.length == across.resized && down.length == down.resized {
		return func(dst, src []byte) {
			for y := range down.count {
				copy(dst[y*w:][:w], src[(down.start+down.skip+y)*stride+across.start+across.skip:])
			}
		}
	}

	x, left, right := trimmed(across.taps(o.Bicubic))
	y, top, bottom := trimmed(down.taps(o.Bicubic))
	// The order of the two passes affects rounding and clipping. Pillow 13 resizes the height first if it shrinks much
	// more than the width, and we do the same if CropPct is set. Otherwise the width always comes first.
	if o.CropPct != 0 && down.length-down.resized > 2*max(across.length-across.resized, 0) {
		short := make([]byte, len(y)*(right-left))
		return func(dst, src []byte) {
			resizeColumns(short, src[top*stride+left:], stride, right-left, y)
			resizeRows(dst, short, right-left, len(y), x)
		}
	}
	narrow := make([]byte, (bottom-top)*w)
	return func(dst, src []byte) {
		resizeRows(narrow, src[top*stride+left:], stride, bottom-top, x)
		resizeColumns(dst, narrow, w, w, y)
	}
}

// trimmed returns the range of source pixels that the filter taps read. It also shifts the taps in place, so that their
// positions are relative to the start of that range.
func trimmed(all []taps) (_ []taps, begin, end int) {
	last := all[len(all)-1]
	begin, end = all[0].first, last.first+len(last.weight)
	for i := range all {
		all[i].first -= begin
	}
	return all, begin, end
}

// resizeRows resizes an image horizontally, from src of shape (rows, stride) to dst of shape (rows, len(x)). It
// transposes one strip of rows at a time, so that it can reuse the vertical kernel.
func resizeRows(dst, src []byte, stride, rows int, x []taps) {
	last := x[len(x)-1]
	width, strip := last.first+len(last.weight), min(rows, 32)
	before, after := make([]byte, width*strip), make([]byte, len(x)*strip)
	for y := 0; y < rows; y += strip {
		y := min(y, rows-strip) // Move the last strip back so that it is full. It then overlaps the previous strip.
		transpose(before, strip, src[y*stride:], stride, strip, width)
		resizeColumns(after, before, strip, strip, x)
		transpose(dst[y*len(x):], len(x), after, strip, len(x), strip)
	}
}

// resizeColumns resizes an image vertically. It reads the first width columns of src, whose rows are stride bytes
// apart, and writes one row of dst for each set of filter taps in y.
func resizeColumns(dst, src []byte, stride, width int, y []taps) {
	for j, t := range y {
		weighRows(dst[j*width:][:width], src[t.first*stride:], stride, t.weight)
	}
}
