package layer

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

func permuteKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "permute", Class: schema.ClassLayer, Shapes: "(a, b, c) -> (c, a, b) for the order [2, 0, 1]", Summary: "reorders the axes of a record",
			Fields: []schema.Field{schema.Integers("order", 0, "the axes of the input, in their new order").Needed().AtLeast(0).Nameless()}},
		Fit: func(s *Site) Fitted {
			order, ok := s.perAxis("permute", "order")
			if !ok {
				return Fitted{}
			}
			for i := range order {
				order[i] -= min(s.positions, 1)
			}
			for axis := range order {
				if !slices.Contains(order, axis) {
					s.Fail("order", "the order %s leaves out an axis; it must list every axis once, counted from 0", shapes.String(s.Ints("order")))
					return Fitted{}
				}
			}
			return s.compose(s.operand().Transpose(order...))
		},
	}
}

func expandKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "expand", Class: schema.ClassLayer, Shapes: "(…, 1, …) -> shape", Summary: "broadcasts axes of length 1 to a larger shape",
			Fields: []schema.Field{schema.Integers("shape", 0, "the new shape, with as many axes as the input; 0 keeps the length of that axis").Needed().AtLeast(0).Nameless()}},
		Fit: func(s *Site) Fitted {
			shape, ok := s.perAxis("expand", "shape")
			if !ok {
				return Fitted{}
			}
			for i, d := range s.In[0].Shape {
				shape[i] = cmp.Or(shape[i], d)
				if d != 1 && d != shape[i] {
					s.Fail("shape", "expand cannot change an axis of length %d to %d; only axes of length 1 can be broadcast", d, shape[i])
					return Fitted{}
				}
			}
			if !s.fits("expand", shape, maxBroadcast) {
				return Fitted{}
			}
			return s.compose(s.operand().Expand(shape...))
		},
	}
}

// perAxis returns a copy of an integer list field that has one entry per axis of the layer's only input. If the input
// has a variable length, the entry for that first axis must be 0, and the result omits it.
func (s *Site) perAxis(kind, field string) ([]int, bool) {
	in, ok := s.one(kind)
	numbers, hidden := s.Ints(field), min(s.positions, 1)
	switch {
	case !ok:
	case len(numbers) != hidden+len(in):
		s.Fail(field, "the list has %d numbers, but the input has %d axes; give one number for each axis", len(numbers), hidden+len(in))
	case hidden > 0 && numbers[0] != 0:
		s.Fail(field, "the list must begin with 0, because the input's first axis has a variable length and cannot be changed")
	default:
		return slices.Clone(numbers[hidden:]), true
	}
	return nil, false
}
