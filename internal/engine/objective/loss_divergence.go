package objective

import (
	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// Divergence computes the Kullback-Leibler divergence of softmax(x) from a target
// distribution y: sum(y*(log(y) - log(softmax(x)))).
type Divergence struct{ composedLoss }

func divergenceKind() lossKind {
	return lossKind{
		Entry: schema.Entry{Name: "kl_divergence", Class: schema.ClassLoss,
			Summary: "the Kullback-Leibler divergence KL(target, softmax(output)), which weights each term by the target. The target is a distribution of two or more probabilities that sum to 1"},
		Contains: layer.IsSoftmax,
		Fit: func(s *LossSite) Loss {
			n, ok := s.numbers("kl_divergence")
			switch t := s.Target; {
			case !ok:
			case n == 1:
				s.Fail("kl_divergence compares distributions over several outputs, but there is one output, whose softmax is always 1; " +
					"use binary_cross_entropy for a probability, or list one target column per outcome")
			case t.Low < 0 || t.High > 1:
				s.Fail("kl_divergence needs probabilities as targets, but they range from %.4g to %.4g; "+
					"if the file holds probabilities, use "+remedy.Set("data.normalise_target", "none"), t.Low, t.High)
			default:
				return Divergence{s.compose([]int{n}, []int{n}, func(x, y autodiff.Value) autodiff.Value {
					zero := y.Const(0)
					return y.Greater(zero).Where(y.Mul(y.Log().Sub(x.LogSoftmax())), zero).Sum(0)
				})}
			}
			return nil
		},
	}
}
