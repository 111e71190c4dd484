package cost

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

// LongestLane returns Job.LongestLane for a number of lanes with perLane records each. The longest of all
// records is a factor longer than their mean. Lengths are taken to be log-normal, as those of texts roughly are.
func LongestLane(factor float64, records int64, lanes int, perLane float64) float64 {
	if !(factor > 1) || records < 2 || lanes < 2 {
		return 1
	}
	// The longest of n is exp(σ z - σ²/2) times the mean, where z is the expected maximum of n normal numbers.
	z := expectedMaximum(float64(records))
	sigma := z - math.Sqrt(max(float64(z*z)-float64(2*detmath.Log(factor)), 0))
	variance := detmath.Log(1 + (detmath.Exp(sigma*sigma)-1)/max(perLane, 1)) // σ² of the sum over a lane
	longest := detmath.Exp(float64(math.Sqrt(variance)*expectedMaximum(float64(lanes))) - float64(variance/2))
	return min(max(longest, 1), factor)
}

// expectedMaximum returns about the mean of the largest of n standard normal numbers (Blom, 1958). Plans
// depend on it, so the quantile is that of Abramowitz and Stegun (26.2.22), which is bit-identical everywhere.
func expectedMaximum(n float64) float64 {
	t := math.Sqrt(-2 * detmath.Log(0.625/(n+0.25)))
	return t - (2.30753+float64(0.27061*t))/(1+float64(t*(0.99229+float64(0.04481*t))))
}

// balanced returns the time of a step whose lanes differ in length and are divided by package balance.
// even is its time with equal lanes, and perLane that of a mean lane on each worker.
func (j Job) balanced(even float64, perLane []float64) float64 {
	longest, lane, own := max(j.LongestLane, 1), slices.Min(perLane), float64(j.Lanes)/float64(len(perLane))
	if j.Exchanges == 0 { // short lanes fill the gaps, unless workers can only swap lanes
		var rate float64
		for _, seconds := range perLane {
			rate += 1 / seconds
		}
		even -= float64((even - float64(j.Lanes)/rate) * (1 - 1/(longest*longest)))
	}
	excess := float64(lane * (longest - 1))
	return max(even+excess/(own*own), lane+excess)
}
