package layer

import (
	"cmp"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

func sliceKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "slice", Class: schema.ClassLayer, Shapes: "(…, n, …) -> (…, end - start, …)", Summary: "takes part of its input along one axis: some of the channels, or a strip of an image",
			Fields: []schema.Field{
				schema.Integer("start", 0, "index of the first element taken").AtLeast(0).AtMost(1 << 30),
				schema.Integer("end", 0, "index after the last element taken; 0 takes everything to the end").AtLeast(0).AtMost(1 << 30),
				axisField(0, "to slice"),
			}},
		Fit: fitSlice,
	}
}

func fitSlice(s *Site) Fitted {
	x, axis, ok := s.along("slice")
	if !ok {
		return Fitted{}
	}
	start, end := s.Int("start"), cmp.Or(s.Int("end"), x.Shape[axis])
	if start >= end || end > x.Shape[axis] {
		s.Fail("", "cannot take elements %d to %d of axis %d, which has length %d", start, end, axis, x.Shape[axis])
		return Fitted{}
	}
	return s.compose(x.Slice(axis, start, end))
}
