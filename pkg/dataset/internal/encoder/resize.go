package encoder

import "math"

// resampling maps one axis of an image to the output: the length pixels from start on are resized
// to resized pixels, of which count are kept, from skip on.
//
// As in Pillow, the filter widens when an image shrinks (antialiasing), weights are fixed-point
// numbers, and one axis is resized and rounded before the other. Every machine computes the same bytes.
type resampling struct {
	start, length int
	resized       int
	skip, count   int
}

// weightBits is the precision of a weight; 8 more bits and the sum still fit 32.
const weightBits = 22

// taps are the weights of one new pixel: of the old pixels from first on.
type taps struct {
	first  int
	weight []int32
}

// taps returns the weights of the pixels that are kept.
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

// triangle is the bilinear filter at a distance d.
func triangle(d float64) float64 { return max(0, 1-d) }

// cubic is the bicubic filter of Keys, with a = -0.5, at a distance d.
func cubic(d float64) float64 {
	if d < 1 {
		return float64((float64(1.5*d)-2.5)*d*d) + 1
	}
	rest := max(0, 2-d)
	return float64(-0.5 * (d - 1) * rest * rest)
}

// resize writes one channel, whose rows in src are stride apart, to dst.
func (o Image) resize(dst, src []byte, stride int, across, down resampling) {
	w := across.count
	if across.length == across.resized && down.length == down.resized {
		for y := range down.count {
			copy(dst[y*w:][:w], src[(down.start+down.skip+y)*stride+across.start+across.skip:])
		}
		return
	}
	x, y := axis{across.taps(o.Bicubic), 1, 1}, axis{down.taps(o.Bicubic), stride, w}
	// The order changes rounding and clipping. Pillow 13 begins with the height if that shrinks
	// much more than the width; without CropPct the width is always first.
	if o.CropPct != 0 && down.length-down.resized > 2*max(across.length-across.resized, 0) {
		x, y = y, x
	}
	resizeInOrder(dst, src, x, y)
}

// axis holds the taps of one axis, and its strides in the source and in the result.
type axis struct {
	taps     []taps
	from, to int
}

// resizeInOrder resizes axis a of those lines that b needs, and then axis b.
func resizeInOrder(dst, src []byte, a, b axis) {
	n, first, last := len(a.taps), b.taps[0].first, b.taps[len(b.taps)-1]
	lines := last.first + len(last.weight) - first
	narrow := make([]byte, lines*n)
	for line := range lines {
		for i, t := range a.taps {
			narrow[line*n+i] = t.sum(src[(first+line)*b.from+t.first*a.from:], a.from)
		}
	}
	for j, t := range b.taps {
		for i := range n {
			dst[j*b.to+i*a.to] = t.sum(narrow[(t.first-first)*n+i:], n)
		}
	}
}

// sum returns the weighted mean of every step-th byte.
func (t taps) sum(b []byte, step int) byte {
	sum := int64(1) << (weightBits - 1)
	for i, w := range t.weight {
		sum += int64(w) * int64(b[i*step])
	}
	return byte(min(max(sum>>weightBits, 0), 255))
}
