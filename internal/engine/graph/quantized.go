package graph

import (
	"math/bits"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/quant"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
)

// Quantized reports whether gradients are quantized to fewer than 32 bits before ranks exchange them.
func (s *Spec) Quantized() bool { return s.GradientBits != 0 && s.GradientBits != 32 }

// SumBits returns the bit width of the gradient sums that ranks exchange.
func (s *Spec) SumBits() int {
	if s.Quantized() {
		return s.GradientBits
	}
	return 32
}

// QuantizedSteps reports whether the gradient of every step is quantized to fewer than 32 bits. It is false with local
// steps, where only the exchange at the end of a round is quantized.
func (p *Plan) QuantizedSteps() bool { return p.Spec.Quantized() && p.Local.Steps == 0 }

// FixedPoint defines the integer format in which the gradients of a plan are summed. The file gradient.go of package
// training explains why and how gradients become integers.
type FixedPoint struct{ *Plan }

// FixedPoint returns the integer format of the plan's gradients.
func (p *Plan) FixedPoint() FixedPoint { return FixedPoint{p} }

// smallVocabulary is the largest vocabulary, in tokens or classes, for which a batch is expected to contain most
// entries.
const smallVocabulary = 256

// HasVocabulary reports whether parameter i has a row for each token or class of a large vocabulary.
func (p FixedPoint) HasVocabulary(i int) bool {
	shape := p.Params[i].Shape
	if len(shape) == 0 || shape[0] <= smallVocabulary {
		return false
	}
	return slices.ContainsFunc(p.Features, func(f record.Feature) bool { return f.Tokens == shape[0] }) ||
		slices.ContainsFunc(p.Targets, func(t record.Target) bool { return t.Classes == shape[0] })
}

// StepBits returns the bit width to which the gradient of each step is quantized, or 32 if it is not quantized.
func (p FixedPoint) StepBits() int {
	if p.QuantizedSteps() {
		return p.Spec.GradientBits
	}
	return 32
}

// Shift returns the number of bits that one lane's gradient of parameter i has as an integer. If the parameter's
// exponent is e, each element g is stored as round(g * 2^(Shift-e)). Shift is small enough that the integers of all
// lanes and uses add up to at most 2^30, as long as every |g| is below 2^e.
func (p FixedPoint) Shift(i int) int { return quant.Shift(p.StepBits(), p.terms(i)) }

// terms returns the number of integers that are added to each element of the gradient of parameter i: one for each lane
// and each use of the parameter.
func (p FixedPoint) terms(i int) int { return p.Spec.Lanes * max(p.Params[i].Uses, 1) }

// Margin returns the minimum headroom, in bits, between the largest recent gradient of parameter i and the range 2^e of
// its fixed-point format. With this headroom, the gradients of all lanes (slices of the batch) can grow to 4 times that
// size without an overflow. With 32-bit sums, a single lane can instead grow to 16 times that size.
//
// With quantized gradients, a step is repeated if the gradient of one lane grows 8 to 16 times. With 8 bits, that
// gradient must also be about 4,000 times as large as the tensor's typical values, and with 4 bits about 60,000 times.
func (p FixedPoint) Margin(i int) int {
	if p.QuantizedSteps() {
		return 3
	}
	return max(3-bits.Len(uint(p.terms(i)-1)), 1)
}
