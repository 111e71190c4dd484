package objective

import (
	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// elementwiseKind describes a regression loss that applies the given function to the error d = output - target of every
// element.
func elementwiseKind(e schema.Entry, term func(a schema.Args, d autodiff.Value) autodiff.Value) lossKind {
	e.Class = schema.ClassLoss
	return lossKind{Entry: e, Fit: func(s *LossSite) Loss {
		n, ok := s.numbers(e.Name)
		if !ok {
			return nil
		}
		return s.compose([]int{n}, []int{n}, func(x, y autodiff.Value) autodiff.Value { return term(s.Args, x.Sub(y)) })
	}}
}

func mseKind() lossKind {
	return elementwiseKind(schema.Entry{Name: "mse", Summary: "mean squared error, for a numeric target or an autoencoder"},
		func(_ schema.Args, d autodiff.Value) autodiff.Value { return d.Mul(d) })
}

func maeLossKind() lossKind {
	return elementwiseKind(schema.Entry{Name: "mae", Summary: "mean absolute error, for a numeric target or an autoencoder"},
		func(_ schema.Args, d autodiff.Value) autodiff.Value { return d.Abs() })
}

func huberKind() lossKind {
	return elementwiseKind(schema.Entry{Name: "huber", Summary: "Huber loss, for a numeric target. It is quadratic for small errors and linear for large ones",
		Fields: []schema.Field{schema.Number("delta", 1, "error above which the loss is linear").Over(0).Nameless()}},
		// The Huber loss is d²/2 for |d| <= delta, and delta*(|d| - delta/2) beyond that.
		func(a schema.Args, d autodiff.Value) autodiff.Value {
			slope := d.Clip(-float32(a.Float("delta")), float32(a.Float("delta"))).StopGradient()
			return slope.Mul(d.Sub(slope.Times(0.5)))
		})
}

// numbers checks that the target is numeric and that the network's output has the same number of elements. It returns
// that number.
func (s *LossSite) numbers(kind string) (int, bool) {
	switch s.Target.Kind {
	case record.TargetClass:
		s.Fail("%s needs numbers as target, but the dataset has classes; use cross_entropy", kind)
		return 0, false
	case record.TargetNone:
		s.Fail("%s needs numbers as target, but the dataset has no target. To train the model to reconstruct its input, use %s",
			kind, remedy.Set("recipe", "autoencoder"))
		return 0, false
	}
	want := s.Target.Shape
	if shapes.Size(want) != shapes.Size(s.Out) {
		s.FailModel("the network's output has shape %s, but the target has shape %s", shapes.String(s.Out), shapes.String(want))
		return 0, false
	}
	return shapes.Size(want), true
}
