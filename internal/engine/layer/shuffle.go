package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

func shuffleKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "channel_shuffle", Class: schema.ClassLayer, Shapes: "(c, …) -> (c, …)",
			Summary: "interleaves the channels (axis 0 of a record) of several groups: the first of each group, then the second of each, and so on",
			Fields:  []schema.Field{schema.Integer("groups", 2, "number of groups; divides the channels").AtLeast(1).Nameless()}},
		Fit: func(s *Site) Fitted {
			in, ok := s.one("channel_shuffle")
			if !ok {
				return Fitted{}
			}
			groups := s.Int("groups")
			if len(in) == 0 || in[0]%groups != 0 {
				s.Fail("groups", "the number of channels (the first axis of the input shape %s) is not divisible by %d groups; change groups", shapes.String(in), groups)
				return Fitted{}
			}
			return s.compose(s.operand().Reshape(groups, in[0]/groups, shapes.Size(in[1:])).Transpose(1, 0, 2).Reshape(in...))
		},
	}
}
