package objective

import (
	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// BinaryKind returns the catalogue entry of the loss binary_cross_entropy: its job file fields, and how it is set up.
func BinaryKind() lossKind {
	return lossKind{
		Entry: schema.Entry{Name: "binary_cross_entropy", Class: schema.ClassLoss,
			Summary: "sigmoid cross-entropy, for a target that is one of two classes or consists of numbers from 0 to 1",
			Fields: []schema.Field{schema.Number("positive_weight", 1, "the weight of the positive class in the loss. Use more than 1 if that class is "+
				"rare. The positive class is the one that `data.positive` names, or else the last class that `lockstep validate` lists").Over(0)}},
		Contains: func(l layer.Layer) bool { a, ok := l.(layer.Activation); return ok && a.Act == tensor.ActSigmoid },
		Mixes:    true,
		Fit:      fitBinary,
	}
}

// fitBinary builds the binary cross-entropy between sigmoid(x) and targets y in [0, 1]. With the weight p for the
// positive class, it is
//
//	(1 + (p-1)*y) * softplus(x) - p*y*x
func fitBinary(s *LossSite) Loss {
	if !s.probabilities("binary_cross_entropy") {
		return nil
	}
	row, p := []int{shapes.Size(s.Out)}, s.Float("positive_weight")
	if s.Target.Kind == record.TargetClass {
		row[0] = 1
	}
	l := s.compose(row, row, func(x, y autodiff.Value) autodiff.Value {
		soft := x.Activate(tensor.ActSoftplus, 0)
		if p != 1 {
			soft, y = soft.Mul(y.Times(p-1).Plus(1)), y.Times(p)
		}
		return soft.Sub(y.Mul(x))
	})
	l.labels = !l.class
	return l
}

// probabilities checks that the target suits a binary loss: it must have two classes, or consist of numbers from 0 to
// 1. It also checks that the network outputs one number per target.
func (s *LossSite) probabilities(kind string) bool {
	switch t := s.Target; {
	case t.Kind != record.TargetClass:
		if _, ok := s.numbers(kind); !ok || t.Low >= 0 && t.High <= 1 {
			return ok
		}
		s.Fail("%s needs targets from 0 to 1, but after normalization they range from %.3g to %.3g; "+
			"if the target is one of two classes, declare its column as a category; if it is a probability, use "+remedy.Set("data.normalise_target", "none"), kind, t.Low, t.High)
	case t.Classes != 2:
		s.Fail("%s needs two classes, but the dataset has %d; use cross_entropy", kind, t.Classes)
	case shapes.Size(s.Out) != t.Size():
		s.FailModel("the network's output has shape %s, but %s needs one number for each target", shapes.String(s.Out), kind)
	default:
		return true
	}
	return false
}
