package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

func flattenKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "flatten", Class: schema.ClassLayer, Shapes: "(a, b, …) -> (a b …)", Summary: "joins all axes of a record into one vector"},
		Fit: func(s *Site) Fitted {
			in, ok := s.single("flatten")
			if !ok {
				return Fitted{}
			}
			return Fitted{Alias: true, Out: []int{shapes.Size(in)}}
		},
	}
}

func reshapeKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "reshape", Class: schema.ClassLayer, Shapes: "(…) -> shape", Summary: "gives a record another shape with the same number of elements",
			Fields: []schema.Field{
				schema.Integers("shape", 0, "the new shape. A 0 keeps the length of that axis, and one axis may be -1 to have its length inferred. In a "+
					"variable-length sequence, the positions must remain the first axis, as in [0, heads, -1]").Needed().AtLeast(-1).Nameless(),
			}},
		Fit: fitReshape,
	}
}

func fitReshape(s *Site) Fitted {
	in, ok := s.single("reshape")
	if !ok {
		return Fitted{}
	}
	out := append([]int(nil), s.Ints("shape")...)
	free, product := -1, 1.0 // Multiply the axis lengths as floats, because an int product could overflow to 0.
	for i, d := range out {
		switch {
		case d == -1 && free < 0:
			free = i
		case d == 0 && i < len(in):
			out[i], product = in[i], product*float64(in[i])
		case d < 1:
			s.Fail("shape", "the new shape cannot have %d at this position. Each entry must be a positive length, 0 to copy that axis from "+
				"the input shape %s, or -1 (at most once) to infer the length", d, shapes.String(in))
			return Fitted{}
		default:
			product *= float64(d)
		}
	}
	fits := product <= float64(shapes.Size(in))
	if fits && free >= 0 {
		out[free] = shapes.Size(in) / int(product)
	}
	if !fits || shapes.Size(out) != shapes.Size(in) {
		s.Fail("shape", "cannot reshape to %s, because that shape does not have the same number of elements (%d) as the input of shape %s", shapes.String(s.Ints("shape")), shapes.Size(in), shapes.String(in))
		return Fitted{}
	}
	if s.variable() && (len(out) < 2 || out[0] != in[0]) {
		s.Fail("shape", "reshaping to %s would mix the positions of a sequence of variable length; begin the shape with 0, followed by the shape of one position, or pool with sequence_pool first",
			shapes.String(s.Ints("shape")))
	}
	return Fitted{Alias: true, Out: out, Sequence: PerPosition}
}

func transposeKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "transpose", Class: schema.ClassLayer, Shapes: "(a, b) -> (b, a)", Summary: "swaps the two axes of a record: (positions, features) to (channels, length) and back"},
		Fit: func(s *Site) Fitted {
			in, ok := s.one("transpose")
			if !ok {
				return Fitted{}
			}
			if len(in) != 2 {
				s.Fail("", "transpose works on two axes, but its input has shape %s", shapes.String(in))
				return Fitted{}
			}
			if s.variable() { // Variable-length sequences are not moved in memory. FitMarked only marks them as transposed.
				return Fitted{Alias: true, Out: in, Sequence: PerPosition}
			}
			return s.compose(s.operand().Transpose(1, 0))
		},
	}
}

func upsampleKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "upsample", Class: schema.ClassLayer, Shapes: "(c, h, w) -> (c, factor h, factor w)", Summary: "nearest-neighbor upsampling of an image (channels, height, width)",
			Fields: []schema.Field{schema.Integer("factor", 2, "factor by which height and width grow").AtLeast(1).AtMost(64).Nameless()}},
		Fit: func(s *Site) Fitted {
			in, ok := s.image("upsample")
			if !ok {
				return Fitted{}
			}
			f, rows := s.Int("factor"), in[0]*in[1]
			return s.compose(s.operand().Reshape(rows, 1, in[2], 1).Expand(rows, f, in[2], f).Reshape(in[0], in[1]*f, in[2]*f))
		},
	}
}
