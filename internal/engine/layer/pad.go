package layer

import "github.com/lockstep-ml/lockstep/internal/engine/schema"

func padKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "pad", Class: schema.ClassLayer, Shapes: "(…, n, …) -> (…, before + n + after, …)", Summary: "pads one axis with zeros. For example, " +
			"padding axis 0 of an image adds channels",
			Fields: []schema.Field{
				schema.Integer("before", 0, "zeros before the first element of the axis").AtLeast(0).AtMost(1 << 20),
				schema.Integer("after", 0, "zeros after the last element").AtLeast(0).AtMost(1 << 20),
				axisField(0, "to pad"),
			}},
		Fit: fitPad,
	}
}

func fitPad(s *Site) Fitted {
	x, axis, ok := s.along("pad")
	if !ok {
		return Fitted{}
	}
	if s.Int("before")+s.Int("after") == 0 {
		s.Fail("", "pad adds no zeros; set before or after to a number above 0")
		return Fitted{}
	}
	return s.compose(x.Pad(axis, s.Int("before"), s.Int("after")))
}
