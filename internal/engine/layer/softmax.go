package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// softmax computes y = exp(x) / sum(exp(x)) over the last axis. If it is the last layer and the loss is cross_entropy,
// it is fused into the loss, which then reads the logits x directly.
type softmax struct{ composition }

func softmaxKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "softmax", Class: schema.ClassActivation, Shapes: schema.SameShape,
			Summary: "converts the last axis to probabilities. You do not need it before the `cross_entropy` loss"},
		Fit: func(s *Site) Fitted {
			if in, _, _ := s.lastAxis("softmax"); in == nil {
				return Fitted{}
			}
			f := s.compose(s.operand().Softmax())
			f.Layer = softmax{f.Layer.(composition)}
			return f
		},
	}
}

// lastAxis checks that the layer has one numeric input with at least one axis. It returns the input's shape, the length
// of its last axis, and the number of rows of that length in a record.
func (s *Site) lastAxis(kind string) (in []int, cols, each int) {
	in, ok := s.one(kind)
	if ok && len(in) == 0 {
		s.Fail("", "%s needs at least one axis, but its input is a single number", kind)
	}
	if len(in) == 0 {
		return nil, 1, 1
	}
	last := len(in) - 1
	return in, in[last], shapes.Size(in[:last])
}

// IsSoftmax reports whether a layer is softmax.
func IsSoftmax(l Layer) bool { _, ok := l.(softmax); return ok }

func logSoftmaxKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "log_softmax", Class: schema.ClassActivation, Shapes: schema.SameShape,
			Summary: "the logarithm of softmax. You do not need it before the `cross_entropy` loss"},
		Fit: func(s *Site) Fitted {
			if in, _, _ := s.lastAxis("log_softmax"); in == nil {
				return Fitted{}
			}
			return s.compose(s.operand().LogSoftmax())
		},
	}
}
