package layer

import "github.com/lockstep-ml/lockstep/internal/engine/schema"

func scaleKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "scale", Class: schema.ClassLayer, Shapes: schema.SameShape, Summary: "multiplies every channel by a learned scale",
			Fields: []schema.Field{
				schema.Number("initial", 1, "initial scale; ConvNeXt uses 1e-6").Nameless(),
				schema.Boolean("bias", false, "also adds a learned bias to every channel, initially 0"),
				axisField(0, "that holds the channels"),
			}},
		Fit: fitScale,
	}
}

func fitScale(s *Site) Fitted {
	x, axis, ok := s.along("scale")
	if !ok {
		return Fitted{}
	}
	channels, each := x.Shape[axis:axis+1], onAxis(len(x.Shape), axis, x.Shape[axis])
	weight := Param{Name: "weight", Shape: channels, Init: Init{Kind: "constant", Value: s.Float("initial")}}
	y := x.Mul(x.Parameter(channels...).Reshape(each...))
	if !s.Bool("bias") {
		return s.compose(y, weight)
	}
	return s.compose(y.Add(x.Parameter(channels...).Reshape(each...)), weight, Param{Name: "bias", Shape: channels, Init: Init{Kind: "zeros"}})
}
