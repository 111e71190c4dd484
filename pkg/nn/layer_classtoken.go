package nn

// classToken puts a trained vector before the positions of a sequence:
//
//	x, dx  (B, T, Dim)      y, dy  (B, 1+T, Dim)      weight  (1, Dim)
type classToken struct {
	pad // makes room for the vector
}

func classTokenKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "class_token", Class: classLayer, Shapes: "(t, n) -> (1 + t, n)",
			Summary: "prepends a trained vector to a sequence (positions, features), as in a vision transformer",
			Fields:  []Field{deviationField(usualDeviation)}},
		Fit: func(s *Site) Fitted {
			in, ok := s.sequence("class_token")
			if !ok {
				return Fitted{}
			}
			if s.In[0].Padding != nil {
				s.Fail("", "class_token cannot follow a padded text; pool the text with sequence_pool")
				return Fitted{}
			}
			return Fitted{Layer: classToken{pad{outer: 1, inner: size(in), before: in[1]}}, Out: []int{1 + in[0], in[1]}, Scratch: in[1],
				Params: []Param{{Name: "weight", Shape: []int{1, in[1]}, Init: Init{Kind: "normal", Deviation: s.Float("deviation")}}}}
		},
	}
}

func (l classToken) Forward(p *Pass) {
	l.pad.Forward(p)
	for r := range p.Rows() {
		copy(p.Y()[r*(l.before+l.inner):], p.Param(0))
	}
}

func (l classToken) Backward(p *Pass) {
	dim := l.before
	first := p.Scratch()[:p.Rows()*dim]
	for r := range p.Rows() {
		copy(first[r*dim:][:dim], p.DY()[r*(dim+l.inner):])
	}
	p.Engine().ColSumLanes(p.Grad(0), first, dim, p.LaneRows(1))
	l.pad.Backward(p)
}
