package nn

import "github.com/lockstep-ml/lockstep/internal/base/shapes"

func shuffleKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "channel_shuffle", Class: classLayer, Shapes: "(c, …) -> (c, …)",
			Summary: "interleaves the channels (axis 0 of a record) of several groups: the first of each group, then the second of each, and so on",
			Fields:  []Field{integer("groups", 2, "number of groups; divides the channels").min(1).short()}},
		Fit: func(s *Site) Fitted {
			in, ok := s.one("channel_shuffle")
			if !ok {
				return Fitted{}
			}
			groups := s.Int("groups")
			if len(in) == 0 || in[0]%groups != 0 {
				s.Fail("groups", "is %d; it must divide the channels of %s", groups, shapes.String(in))
				return Fitted{}
			}
			return s.compose(s.operand().Reshape(groups, in[0]/groups, shapes.Size(in[1:])).Transpose(1, 0, 2).Reshape(in...))
		},
	}
}
