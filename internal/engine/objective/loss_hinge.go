package objective

import (
	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// hingeKind describes the multi-class hinge loss. It is the sum of max(0, margin + x[other] - x[class]) over all wrong
// classes, divided by the number of classes.
func hingeKind() lossKind {
	return lossKind{
		Entry: schema.Entry{Name: "hinge", Class: schema.ClassLoss,
			Summary: "multi-class hinge loss, for a target that is a class. It penalizes the model unless the correct class scores higher than the others by a margin",
			Fields:  []schema.Field{schema.Number("margin", 1, "how much higher the correct class must score than the others").Over(0).Nameless()}},
		Fit: func(s *LossSite) Loss {
			if !s.classes("hinge", s.Target.Classes) {
				return nil
			}
			return s.compose([]int{s.Target.Classes}, []int{1}, func(x, class autodiff.Value) autodiff.Value {
				short := x.Plus(s.Float("margin")).Sub(x.Gather(class)).Activate(tensor.ActReLU, 0)
				return class.OneHot(x.Size()).Where(x.Const(0), short).Mean(0)
			})
		},
	}
}
