package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func clipKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "clip", Class: schema.ClassActivation, Shapes: schema.SameShape, Summary: "limits x to the range from min to max; with the defaults this is ReLU6",
			Fields: []schema.Field{schema.Number("min", 0, "the smallest output"), schema.Number("max", 6, "the largest output")}},
		Fit: func(s *Site) Fitted {
			in, ok := s.one("clip")
			if !ok {
				return Fitted{}
			}
			switch low, high := float32(s.Float("min")), float32(s.Float("max")); {
			case low >= high:
				s.Fail("max", "max (%v) is not greater than min (%v); raise max or lower min", s.Float("max"), s.Float("min"))
				return Fitted{}
			case low == 0 && high == 6:
				return Fitted{Layer: Activation{Act: tensor.ActReLU6, Fuses: true}, Out: in}
			default:
				return s.compose(s.operand().Clip(low, high))
			}
		},
	}
}

// sixth is 1/6 with the precision of a float32.
const sixth = 0.16666667

func hardSigmoidKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "hard_sigmoid", Class: schema.ClassActivation, Shapes: schema.SameShape, Summary: "a piecewise linear sigmoid: slope times x plus 1/2, limited to 0 and 1",
			Fields: []schema.Field{schema.Number("slope", sixth, "slope at 0; the default is 1/6, older versions of Keras use 0.2").Over(0).Nameless()}},
		Fit: func(s *Site) Fitted {
			s.one("hard_sigmoid")
			return s.compose(s.operand().Times(s.Float("slope")).Plus(0.5).Clip(0, 1))
		},
	}
}
