package layer

import (
	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

func classTokenKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "class_token", Class: schema.ClassLayer, Shapes: "(t, n) -> (1 + t, n)",
			Summary: "prepends a trained vector to a sequence (positions, features), as in a vision transformer",
			Fields:  []schema.Field{deviationField(usualDeviation)}},
		Fit: func(s *Site) Fitted {
			in, ok := s.sequence("class_token")
			if !ok {
				return Fitted{}
			}
			if s.In[0].Padding != nil {
				s.Fail("", "class_token does not support padded text as input; remove this layer, and pool the text with sequence_pool "+
					"instead")
				return Fitted{}
			}
			x, token := s.operand(), Param{Name: "weight", Shape: []int{1, in[1]}, Init: Init{Kind: "normal", Deviation: s.Float("deviation")}}
			return s.compose(autodiff.Concat(0, x.Parameter(token.Shape...), x), token)
		},
	}
}
