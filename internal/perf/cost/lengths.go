package cost

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

// LongestLane estimates how much longer the longest lane (batch slice) of a step is than an average lane, for
// Job.LongestLane. The first argument is the length of the dataset's longest record divided by the mean length, and the
// last is the number of records in a lane. Record lengths are assumed to be log-normal, which is roughly true for
// texts.
func LongestLane(factor float64, records int64, lanes int, perLane float64) float64 {
	if !(factor > 1) || records < 2 || lanes < 2 {
		return 1
	}
	// Solve for σ. The longest of n log-normal lengths is exp(σ z - σ²/2) times their mean, where z is the expected
	// maximum of n standard normal numbers.
	z := expectedMaximum(float64(records))
	sigma := z - math.Sqrt(max(float64(z*z)-float64(2*detmath.Log(factor)), 0))
	// variance is the log-normal parameter σ² for the total length of the records in one lane.
	variance := detmath.Log(1 + (detmath.Exp(sigma*sigma)-1)/max(perLane, 1))
	longest := detmath.Exp(float64(math.Sqrt(variance)*expectedMaximum(float64(lanes))) - float64(variance/2))
	return min(max(longest, 1), factor)
}

// expectedMaximum approximates the expected maximum of n standard normal numbers (Blom, 1958). Job settings depend on
// the result, so the normal quantile uses formula 26.2.22 of Abramowitz and Stegun, which is bit-identical on every
// machine.
func expectedMaximum(n float64) float64 {
	t := math.Sqrt(-2 * detmath.Log(0.625/(n+0.25)))
	return t - (2.30753+float64(0.27061*t))/(1+float64(t*(0.99229+float64(0.04481*t))))
}

// balanced returns the compute time of a step whose lanes (batch slices) differ in length and are distributed by
// package balance. The first argument is the time that the step would take with equal lanes. The second holds each
// worker's time for an average lane.
func (j Job) balanced(even float64, perLane []float64) float64 {
	longest, lane, own := max(j.LongestLane, 1), slices.Min(perLane), float64(j.Lanes)/float64(len(perLane))
	// Moving short lanes to other workers fills their idle time. That is not possible in a job with extra all-reduces,
	// such as those of batch_norm, because its workers can only swap lanes one for one.
	if j.Exchanges == 0 {
		var rate float64
		for _, seconds := range perLane {
			rate += 1 / seconds
		}
		even -= float64((even - float64(j.Lanes)/rate) * (1 - 1/(longest*longest)))
	}
	excess := float64(lane * (longest - 1))
	return max(even+excess/(own*own), lane+excess)
}
