package tensor

import "math"

var (
	inf32 = float32(math.Inf(1))
	nan32 = float32(math.NaN())
)

// max32 returns a if a > b, and otherwise b. Unlike the built-in max, it returns b if either argument is NaN.
func max32(a, b float32) float32 {
	if a > b {
		return a
	}
	return b
}

// min32 returns a if a < b, and otherwise b. Unlike the built-in min, it returns b if either argument is NaN.
func min32(a, b float32) float32 {
	if a < b {
		return a
	}
	return b
}

func abs32(x float32) float32 {
	return math.Float32frombits(math.Float32bits(x) &^ (1 << 31))
}

// sqrt32 returns the correctly rounded square root of x. Going through float64 is safe, because the square root of a
// float32 is never close enough to a float32 tie for double rounding to matter.
func sqrt32(x float32) float32 { return float32(math.Sqrt(float64(x))) }

// roundInt returns the nearest int32, ties to even, or -2^31 if v is out of range.
func roundInt(v float32) int32 {
	if !(v >= -1<<31 && v < 1<<31) {
		return math.MinInt32
	}
	return int32(math.RoundToEven(float64(v)))
}
