package tables

import "math"

// Rounding names the precision with which the numbers of two rows are compared. It is the value of data.rounded_copies.
type Rounding string

// A copy of a row has usually passed through a float32 or been printed with six decimals. No single precision removes
// both kinds of noise, because a number and its copy can fall on different sides of a rounding boundary.
const (
	NoRounding Rounding = ""
	ToFloat32  Rounding = "float32"
	ToDecimals Rounding = "six_decimals"
)

// apply rounds a number, so that 116.20399999999998 equals 116.204. Stored models depend on its results.
func (r Rounding) apply(v float64) float64 {
	switch size, single := math.Abs(v), float64(float32(v)); {
	case r == NoRounding:
		return v
	case size >= 1<<24: // float32 would merge distinct integers, such as timestamps.
		return math.Round(v)
	case size < 1e-9 && single == v: // Unlike a tiny measurement, the residue of 0.1+0.2-0.3 has few significant bits.
		return 0
	case r == ToDecimals && size >= 0.5e-4: // Six decimals would leave too little of a smaller measurement.
		return math.Round(v*1e6) / 1e6
	default:
		return single
	}
}
