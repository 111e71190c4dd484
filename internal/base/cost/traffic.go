package cost

import "math/bits"

// Bits returns how many bits an element of a gradient takes in the ring, on average, in a job with some lanes
// whose gradients have a width of 32, 16, 8 or 4. In the reduce-scatter, which is half of the traffic, a quantized sum
// takes one more bit for four times the lanes. The constants follow from the widths that package nn aims at.
func Bits(width, lanes int) float64 {
	if width == 32 {
		return 32
	}
	return float64(min(width, 14)) - 0.3 + float64(float64(bits.Len(uint(lanes-1)))/4)
}

// packSeconds is the time to pack an element, and to unpack one, on one core.
const packSeconds = 3.5e-9

// allReduce returns the seconds in which n workers sum the gradient. Packed vectors of any length can use halving.
func (j Job) allReduce(n int, link Link) float64 {
	if j.Packed == 0 {
		return link.allReduce(n, j.Bytes)
	}
	seconds := j.Packed * packSeconds
	if link.BitsPerSecond > 0 {
		seconds = max(seconds, 8*j.Bytes/link.BitsPerSecond)
	}
	return 2*seconds*float64(n-1)/float64(n) + link.allReduce(n, 0)
}
