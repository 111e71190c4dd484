package nn

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
)

// divergence computes the Kullback-Leibler divergence of softmax(x) from a target
// distribution y: sum(y*(log(y) - log(softmax(x)))).
type divergence struct{ composedLoss }

func divergenceKind() lossKind {
	return lossKind{
		Entry: Entry{Name: "kl_divergence", Class: classLoss,
			Summary: "Kullback-Leibler divergence of softmax of the output from the target, two or more probabilities that sum to 1"},
		contains: isSoftmax,
		fit: func(s *LossSite) Loss {
			n, ok := s.numbers("kl_divergence")
			switch t := s.Target; {
			case !ok:
			case n == 1:
				s.Fail("kl_divergence compares distributions over several outputs, but there is one output, whose softmax is always 1; " +
					"use binary_cross_entropy for a probability, or list one target column per outcome")
			case t.Low < 0 || t.High > 1:
				s.Fail("kl_divergence needs probabilities as targets, but they range from %.4g to %.4g; "+
					"if the file holds probabilities, set data.normalise_target: none", t.Low, t.High)
			default:
				return divergence{s.compose([]int{n}, []int{n}, func(x, y autodiff.Value) autodiff.Value {
					zero := y.Const(0)
					return y.Greater(zero).Where(y.Mul(y.Log().Sub(x.LogSoftmax())), zero).Sum(0)
				})}
			}
			return nil
		},
	}
}

// distributionTolerance is how far the probabilities of a target may sum away from 1. It allows for
// files that hold them with two decimals.
const distributionTolerance = 0.05

// ChecksTargets reports whether a loss has a requirement on the values of its targets, which
// CheckTargets tests.
func (p *Plan) ChecksTargets() bool {
	_, ok := p.recipe.Recipe.(supervised)
	return ok && slices.ContainsFunc(p.heads, func(h planHead) bool {
		_, ok := h.loss.(divergence)
		return ok
	})
}

// CheckTargets finds the first record of a batch whose target does not suit its loss: for
// kl_divergence, one that is not a distribution. It returns the row with the error.
func (p *Plan) CheckTargets(b *Batch) (row int, err error) {
	for _, h := range p.heads {
		l, ok := h.loss.(divergence)
		if !ok || p.lengthsOf(h.column) >= 0 || !p.ChecksTargets() {
			continue
		}
		y := b.target(h.column)
		for row := range b.Len() {
			values, sum := y.F32[row*l.y:][:l.y], 0.0
			for _, v := range values {
				sum += float64(v)
			}
			if low := slices.Min(values); (y.Mask == nil || y.Mask[row] != 0) && (low < 0 || math.Abs(sum-1) > distributionTolerance) {
				return row, fmt.Errorf("kl_divergence needs targets that are at least 0 and sum to 1, but these sum to %.4g and the smallest is %.4g; "+
					"divide them by their sum, and set data.normalise_target: none", sum, low)
			}
		}
	}
	return 0, nil
}
