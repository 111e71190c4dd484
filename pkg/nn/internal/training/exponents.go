package training

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
)

// Lanes need the exponent of a gradient before they compute it, so it is predicted:
//
//	no gradient yet   a probe, which computes a few records of the step's batch, estimates it (Estimate)
//	after a step      it rises at once with the largest gradient, and falls slowly (Follow)
//	sum too large     it rises, and the step is repeated (Overflowed)
//
// A quantized gradient needs fewer bits than its integers have, so its exponent is higher: see quantizer.
const (
	// LowestExponent is that of a parameter that has had no gradient. Gradients below 2^-64 count as zero.
	LowestExponent = -64
	// highestExponent keeps the scale of a quantized gradient within the range of float32.
	highestExponent = 128
	// probed marks a parameter that had no gradient in the probe of the current step either.
	probed = LowestExponent + 1

	// probeUpdates is the number of updates that may begin with a probe. Every layer that starts at
	// zero, such as a new head or the B of LoRA, delays the gradients before it by one update.
	probeUpdates = 4
	// minProbeRecords is the size below which a probe says too little.
	minProbeRecords = 4
	// probeMargin is added to Plan.Margin if the gradient is only estimated from a few records.
	probeMargin = 3
	// smallTensor is the size up to which the terms of all elements may cancel in a probe, as those of
	// a bias for two balanced classes do.
	smallTensor = 8

	// holdUpdates is the number of updates after which an exponent falls by one. Most batches of a
	// network that has learned have small gradients, and a few do not.
	holdUpdates = 16
	// maxSlack is the number of bits that holding may cost. Beyond it, an exponent falls in every update.
	maxSlack = 5

	// capacity is the largest sum of magnitudes that 32 bits hold, with room for rounding.
	capacity = 1<<31 - 1<<20
)

// Exponent returns the smallest e with x < 2^e for x > 0, but at least LowestExponent,
// which it also returns for 0.
func Exponent(x float32) int {
	if x == 0 {
		return LowestExponent
	}
	_, e := math.Frexp(float64(x))
	return max(e, LowestExponent)
}

// Reset returns the exponents to their start.
func (g *Gradient) Reset() {
	for j := range g.Exponents {
		g.Exponents[j] = LowestExponent
	}
}

// NeedsProbe reports whether the next step must begin with a probe.
func (g *Gradient) NeedsProbe(o *Optimizer) bool {
	for _, j := range g.Plan.Order {
		if n := g.net(j); g.Exponents[j] == LowestExponent && g.Plan.Spec.Exact && o.Due(n) && o.updatesOf(n) < probeUpdates {
			return !g.Plan.HasBatchLoss() // whose first step overflows, and is repeated
		}
	}
	return false
}

// ProbeRecords returns how many of the records of a lane a probe computes: at most an eighth of a step,
// unless that is too few.
func ProbeRecords(p *graph.Plan, records int) int {
	step := records
	if p.Local.Steps == 0 {
		step *= p.Spec.Lanes
	}
	return min(records, max((step+7)/8, minProbeRecords))
}

// Estimate sets the missing exponents from the statistics of a probe.
func (g *Gradient) Estimate(s *Stats) {
	p := g.Plan
	for _, j := range p.Order {
		if g.Exponents[j] != LowestExponent {
			continue
		}
		largest, _ := s.largest(j)
		if mayCancel(p, j) {
			for _, k := range p.Nodes[p.Params[j].Node].ParamIndices {
				other, _ := s.largest(k)
				largest = max(largest, other)
			}
		}
		g.Exponents[j] = probed
		if largest > 0 && graph.Finite(largest) { // otherwise the step reports it
			g.Exponents[j] = int32(Exponent(largest) + p.FixedPoint().Margin(j) + probeMargin)
		}
	}
}

// mayCancel reports whether the gradient of parameter j may vanish in a probe, but not in the lanes of a step. A
// scale or bias that a later batch_norm undoes has a gradient of 0 over a whole batch, and a probe is one.
func mayCancel(p *graph.Plan, j int) bool {
	prm := &p.Params[j]
	return prm.Size() <= smallTensor || len(prm.Shape) == 1 && p.SharedWords() > 0
}

// Overflowed reports whether a gradient did not fit its exponent, and raises that. The step
// must then be repeated.
func (g *Gradient) Overflowed(s *Stats) (repeat bool) {
	for _, j := range g.Plan.Order {
		if largest, _ := s.largest(j); g.Plan.Spec.Exact && !g.fits(j, s) {
			g.Exponents[j] = max(int32(Exponent(largest)+g.Plan.FixedPoint().Margin(j)), g.Exponents[j]+1)
			repeat = true
		}
	}
	return repeat
}

// fits reports whether the sums of parameter j are valid. In 32 bits only the sum over the lanes must
// fit, so a lane with an unusual record can use the range that the others leave. With stochastic rounding every lane must fit.
func (g *Gradient) fits(j int, s *Stats) bool {
	p, e := g.Plan, int(g.Exponents[j])
	if g.Quantizer != nil {
		largest, _ := s.largest(j)
		return Exponent(largest) <= e
	}
	return math.Ldexp(s.bound(j)*float64(max(p.Params[j].Uses, 1)), p.FixedPoint().Shift(j)-e) <= capacity
}

// Follow adjusts the exponents to the gradients of the update that o has just made.
func (g *Gradient) Follow(s *Stats, o *Optimizer) {
	p, again := g.Plan, startsTiny(g.Plan)
	for _, j := range p.Order {
		switch largest, _ := s.largest(j); {
		case !p.Spec.Exact:
		case largest == 0 && g.Exponents[j] == probed, again && o.updatesOf(g.net(j)) == 1:
			g.Exponents[j] = LowestExponent
		case largest > 0:
			e, update := g.Exponents[j], o.updatesOf(g.net(j))
			if g.Exponents[j] = follow(e, Exponent(largest)+p.FixedPoint().Margin(j), falls(update)); g.Quantizer != nil {
				g.Exponents[j] = max(g.Exponents[j], min(e+g.Quantizer.correction(j, update), highestExponent))
			}
		}
	}
}

// startsTiny reports whether a trained parameter starts almost at zero, as the scales of ConvNeXt do. The first
// update multiplies it, and the gradients behind it, so the second needs a probe too.
func startsTiny(p *graph.Plan) bool {
	for _, j := range p.Order {
		if init := p.Params[j].Init; init.Kind == "constant" && init.Value != 0 && math.Abs(init.Value) < 1e-3 {
			return true
		}
	}
	return false
}

// falls reports whether exponents fall after an update. They do so more often at first, to shed the
// margin of the probe.
func falls(update int) bool {
	return update%holdUpdates == 0 || update < holdUpdates && update&(update-1) == 0
}

// follow returns the next exponent, given the one that the last step alone would choose.
func follow(e int32, wanted int, fall bool) int32 {
	if fall || int(e) > wanted+maxSlack {
		e--
	}
	return max(e, int32(wanted))
}
