package nn

func padKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "pad", Class: classLayer, Shapes: "(…, n, …) -> (…, before + n + after, …)", Summary: "adds zeros along one axis: whole channels on axis 0 of an image",
			Fields: []Field{
				integer("before", 0, "zeros before the first element of the axis").min(0).max(1 << 20),
				integer("after", 0, "zeros after the last element").min(0).max(1 << 20),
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
		s.Fail("", "pad adds no zeros; give before or after")
		return Fitted{}
	}
	return s.compose(x.Pad(axis, s.Int("before"), s.Int("after")))
}
