package graph

import (
	"math/bits"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/quant"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
)

// Quantized reports whether ranks exchange sums of fewer than 32 bits.
func (s *Spec) Quantized() bool { return s.GradientBits != 0 && s.GradientBits != 32 }

// SumBits returns the bit width of the sums that ranks exchange.
func (s *Spec) SumBits() int {
	if s.Quantized() {
		return s.GradientBits
	}
	return 32
}

// QuantizedSteps reports whether they do so in every step, and not only at the end of a round of
// local ones.
func (p *Plan) QuantizedSteps() bool { return p.Spec.Quantized() && p.Local.Steps == 0 }

// FixedPoint says how the gradients of a plan become integers.
type FixedPoint struct{ *Plan }

// FixedPoint returns the format of the gradients of the plan.
func (p *Plan) FixedPoint() FixedPoint { return FixedPoint{p} }

// smallVocabulary is the largest number of tokens or classes of which a batch has most.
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

// StepBits returns the bit width of the gradient of a step.
func (p FixedPoint) StepBits() int {
	if p.QuantizedSteps() {
		return p.Spec.GradientBits
	}
	return 32
}

// Shift returns k+e for parameter i: the number of bits that a gradient below 2^e has as an integer. Such
// gradients of all lanes and uses add up to at most 2^30.
func (p FixedPoint) Shift(i int) int { return quant.Shift(p.StepBits(), p.terms(i)) }

// terms returns the number of terms in a sum of parameter i.
func (p FixedPoint) terms(i int) int { return p.Spec.Lanes * max(p.Params[i].Uses, 1) }

// Margin returns the number of powers of two by which the exponent of parameter i exceeds the largest gradient
// of the last steps, at least. All lanes may then reach 4 times that gradient, or in 32 bits one of them 16 times.
func (p FixedPoint) Margin(i int) int {
	if p.QuantizedSteps() {
		return 3
	}
	return max(3-bits.Len(uint(p.terms(i)-1)), 1)
}
