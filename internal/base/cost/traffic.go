package cost

import "math/bits"

// Bits returns how many bits an element of a gradient takes in the ring, on average, in a job with some lanes
// whose gradients have a width of 32, 16, 8 or 4. In the reduce-scatter, which is half of the traffic, a quantized sum
// takes one more bit for four times the lanes. The constants are fitted to bench/results/bytes.md.
func Bits(width, lanes int) float64 {
	if width == 32 {
		return 32
	}
	return float64(min(width, 14)) - 0.3 + float64(float64(bits.Len(uint(lanes-1)))/4)
}
