package nn

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// geluTanh computes y = x*sigmoid(a*x + b*x³), which equals the tanh approximation of GELU.
type geluTanh struct{}

const (
	geluLinear = 1.5957691216057308 // a = 2*sqrt(2/pi)
	geluCubic  = 0.044715 * geluLinear
)

func geluTanhKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "gelu_tanh", Class: classActivation, Shapes: sameShape, Summary: "the tanh approximation of gelu, as in GPT-2"},
		Fit: func(s *Site) Fitted {
			in, _ := s.one("gelu_tanh")
			return Fitted{Layer: geluTanh{}, Out: in, Keep: []int{size(in)}} // the sigmoid
		},
	}
}

func (geluTanh) Forward(p *Pass) {
	eng, x, gate := p.Engine(), p.X(0), p.Keep(0)
	eng.Mul(gate, x, x)
	eng.Mul(gate, gate, x)
	eng.Scale(gate, geluCubic)
	eng.Axpy(gate, geluLinear, x)
	eng.ActForward(gate, gate, tensor.ActSigmoid)
	eng.Mul(p.Y(), x, gate)
}

func (geluTanh) Backward(p *Pass) {
	x, y, dy, gate, dx := p.X(0), p.Y(), p.DY(), p.Keep(0), p.DX(0)
	for i := range dx {
		slope := geluLinear + float32(3*geluCubic*float32(x[i]*x[i]))
		dx[i] = dy[i] * (gate[i] + float32(float32(y[i]*(1-gate[i]))*slope))
	}
}
