package nn

// hardSigmoid computes y = min(max(slope*x + 1/2, 0), 1).
type hardSigmoid struct{ slope float32 }

// sixth is 1/6 with the precision of a float32.
const sixth = 0.16666667

func hardSigmoidKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "hard_sigmoid", Class: classActivation, Shapes: sameShape, Summary: "a piecewise linear sigmoid: slope times x plus 1/2, limited to 0 and 1",
			Fields: []Field{number("slope", sixth, "slope at 0; the default is 1/6, older versions of Keras use 0.2").above(0).short()}},
		Fit: func(s *Site) Fitted {
			in, _ := s.one("hard_sigmoid")
			return Fitted{Layer: hardSigmoid{slope: float32(s.Float("slope"))}, Out: in}
		},
	}
}

func (l hardSigmoid) Forward(p *Pass) {
	y := p.Y()
	for i, x := range p.X(0) {
		y[i] = min(max(float32(l.slope*x)+0.5, 0), 1)
	}
}

// Backward passes the gradient where y is not at a limit.
func (l hardSigmoid) Backward(p *Pass) {
	dx, dy := p.DX(0), p.DY()
	if dx == nil {
		return
	}
	for i, y := range p.Y() {
		dx[i] = 0
		if y > 0 && y < 1 {
			dx[i] = l.slope * dy[i]
		}
	}
}
