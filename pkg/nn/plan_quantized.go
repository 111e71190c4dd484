package nn

import (
	"math/bits"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/quant"
)

// quantized reports whether ranks exchange sums of fewer than 32 bits.
func (s *graphSpec) quantized() bool { return s.GradientBits != 0 && s.GradientBits != 32 }

// sumBits returns the bit width of the sums that ranks exchange.
func (s *graphSpec) sumBits() int {
	if s.quantized() {
		return s.GradientBits
	}
	return 32
}

// quantizedSteps reports whether they do so in every step, and not only at the end of a round of
// local ones.
func (p *graphPlan) quantizedSteps() bool { return p.spec.quantized() && p.local.steps == 0 }

// addends returns how often each lane adds to the sum of parameter i.
func (p *graphPlan) addends(i int) int {
	if p.local.steps > 0 {
		return 1
	}
	return max(p.params[i].Uses, 1)
}

// checkQuantized reports a bit width that is too small for the number of lanes.
func (p *graphPlan) checkQuantized(errs *Errors) {
	s := &p.spec
	switch {
	case !s.quantized():
		return
	case s.GradientBits != 4 && s.GradientBits != 8 && s.GradientBits != 16:
		errs.addf("gradients", "has %d bits; expected 32, 16, 8 or 4", s.GradientBits)
		return
	case s.GradientBits == 4 && p.local.steps == 0:
		errs.addf("gradients", "int4 needs local_steps; use int8, or add local_steps")
		return
	case !s.Exact:
		errs.addf("gradients", "int%d needs exact arithmetic; remove arithmetic: fast, or gradients", s.GradientBits)
		return
	}
	for i := range p.params {
		if p.limit(i) >= minLevels {
			continue
		}
		lanes := (1<<(s.GradientBits-1) - 1) / minLevels / p.addends(i)
		errs.addf("gradients", "int%d is for at most %d lanes here, and the job has %d; use fewer lanes, or gradients of more bits", s.GradientBits, lanes, s.Lanes)
		return
	}
}

// minLevels is the smallest limit with which networks still learn well.
const minLevels = 3

// limit returns the largest integer that a lane may add to a quantized sum of parameter i.
func (p *graphPlan) limit(i int) int {
	return quant.Limit(p.spec.GradientBits, p.spec.Lanes*p.addends(i))
}

// smallVocabulary is the largest number of tokens or classes that share one scale in 8 bits.
const smallVocabulary = 256

// rowScaled reports whether the gradient of parameter i has a scale per row. Such parameters have
// a row for each token or class of a large vocabulary. Rare and frequent tokens differ in their
// gradients by more than 8 bits can hold.
func (p *graphPlan) rowScaled(i int) bool {
	shape := p.params[i].Shape
	if !p.quantizedSteps() || p.spec.GradientBits != 8 || len(shape) == 0 || shape[0] <= smallVocabulary {
		return false
	}
	return slices.ContainsFunc(p.features, func(f Feature) bool { return f.Tokens == shape[0] }) ||
		slices.ContainsFunc(p.targets, func(t Target) bool { return t.Classes == shape[0] })
}

// tensorScaled reports whether every step quantizes the gradient of parameter i with a single scale.
func (p *graphPlan) tensorScaled(i int) bool { return p.quantizedSteps() && !p.rowScaled(i) }

// quantizedShift does what shift does, for quantized gradients: the largest gradient of the last steps
// is then near the limit.
func (p *graphPlan) quantizedShift(i int) int { return bits.Len(uint(p.limit(i))) + margin }

// shift returns k+e for parameter i: the number of bits that a gradient may have so that
// the sum over all lanes and uses fits an int32.
func (p *graphPlan) shift(i int) int {
	if p.tensorScaled(i) {
		return p.quantizedShift(i)
	}
	terms := p.spec.Lanes * max(p.params[i].Uses, 1)
	return 30 - bits.Len(uint(terms-1))
}

// margin is the number of powers of two by which a gradient may grow from one step to the next before
// the step must be repeated.
const margin = 2
