package nn

import (
	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// activation computes y = act(x), element by element.
type activation struct {
	act tensor.Act
	// slope is the slope of leaky_relu below 0, or the alpha of elu.
	slope float32
	// fuses allows the activation to be merged into the layer before it: its derivative
	// follows from y alone, and its slope is the default.
	fuses bool
}

func activationKinds() []LayerKind {
	kind := func(name string, act tensor.Act, fromY bool, summary string, slope ...Field) LayerKind {
		return LayerKind{
			Entry: Entry{Name: name, Class: classActivation, Shapes: sameShape, Summary: summary, Fields: slope},
			Fit: func(s *Site) Fitted {
				in, ok := s.one(name)
				if !ok {
					return Fitted{}
				}
				l := activation{act: act, fuses: fromY}
				for _, f := range slope {
					l.slope = float32(s.Float(f.Name))
					l.fuses = fromY && s.Float(f.Name) == f.Default
				}
				return Fitted{Layer: l, Out: in}
			},
		}
	}
	return []LayerKind{
		softmaxKind(),
		logSoftmaxKind(),
		clipKind(),
		{Entry: Entry{Name: "identity", Class: classActivation, Shapes: sameShape, Summary: "returns its input, for example to give it another name; it costs nothing"},
			Fit: func(s *Site) Fitted {
				if len(s.In) != 1 {
					s.Fail("", "identity reads one input, but from lists %d", len(s.In))
				}
				return Fitted{Alias: true, Out: s.In[0].Shape}
			}},
		kind("relu", tensor.ActReLU, true, "max(x, 0)"),
		kind("sigmoid", tensor.ActSigmoid, true, "1 / (1 + exp(-x))"),
		kind("tanh", tensor.ActTanh, true, "the hyperbolic tangent"),
		kind("leaky_relu", tensor.ActLeakyReLU, true, "x if x > 0, otherwise slope times x",
			number("slope", 0.01, "the slope below 0").min(0).short()),
		kind("elu", tensor.ActELU, true, "x if x > 0, otherwise alpha times (exp(x) - 1)",
			number("alpha", 1, "the output tends to -alpha for very negative x").min(0).short()),
		kind("gelu", tensor.ActGELU, false, "x times the cumulative distribution function of the normal distribution"),
		kind("gelu_tanh", tensor.ActGELUTanh, false, "the tanh approximation of gelu, as in GPT-2"),
		kind("silu", tensor.ActSiLU, false, "x times sigmoid(x)"),
		hardSigmoidKind(),
		kind("hard_swish", tensor.ActHardSwish, false, "x times hard_sigmoid(x)"),
		kind("softplus", tensor.ActSoftplus, false, "log(1 + exp(x))"),
	}
}

func (a activation) apply(x []autodiff.Value) autodiff.Value { return x[0].Activate(a.act, a.slope) }

func (a activation) Forward(p *Pass) { p.Engine().ActForwardSlope(p.Y(), p.X(0), a.act, a.slope) }

func (a activation) Backward(p *Pass) {
	if dx := p.DX(0); dx != nil {
		p.Engine().ActBackwardSlope(dx, p.DY(), p.X(0), p.Y(), a.act, a.slope)
	}
}

// backwardInPlace turns the gradient with respect to the output of a fused activation
// into that with respect to its input. It needs only y, because x is not kept.
func (a activation) backwardInPlace(p *Pass, dy []float32) {
	if a.act != tensor.ActNone {
		p.Engine().ActBackward(dy, dy, p.Y(), p.Y(), a.act)
	}
}

func (a activation) recomputes(bool) bool { return a.act.ReadsX() }
func (a activation) recompute(p *Pass)    { a.Forward(p) }
