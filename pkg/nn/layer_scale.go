package nn

func scaleKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "scale", Class: classLayer, Shapes: sameShape, Summary: "multiplies every channel by a learned scale",
			Fields: []Field{
				number("initial", 1, "initial scale; ConvNeXt uses 1e-6").short(),
				boolean("bias", false, "also adds a learned bias to every channel, initially 0"),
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
