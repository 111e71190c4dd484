package layer

import (
	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Activation computes y = act(x), element by element.
type Activation struct {
	Act tensor.Act
	// slope is the slope of leaky_relu below 0, or the alpha of elu.
	slope float32
	// Fuses allows the planner to fuse the activation into the preceding layer. That is possible if the derivative can
	// be computed from the output y alone and the slope has its default value.
	Fuses bool
}

// ActivationKinds lists the activations.
func ActivationKinds() []LayerKind {
	kind := func(name string, act tensor.Act, fromY bool, summary string, slope ...schema.Field) LayerKind {
		return LayerKind{
			Entry: schema.Entry{Name: name, Class: schema.ClassActivation, Shapes: schema.SameShape, Summary: summary, Fields: slope},
			Fit: func(s *Site) Fitted {
				in, ok := s.one(name)
				if !ok {
					return Fitted{}
				}
				l := Activation{Act: act, Fuses: fromY}
				for _, f := range slope {
					l.slope = float32(s.Float(f.Name))
					l.Fuses = fromY && s.Float(f.Name) == f.Default
				}
				return Fitted{Layer: l, Out: in}
			},
		}
	}
	return []LayerKind{
		softmaxKind(),
		logSoftmaxKind(),
		clipKind(),
		{Entry: schema.Entry{Name: "identity", Class: schema.ClassActivation, Shapes: schema.SameShape, Summary: "returns its input, for example to give it another name; it costs nothing"},
			Fit: func(s *Site) Fitted {
				if len(s.In) != 1 {
					s.Fail("", "identity reads one input, but its from field lists %d", len(s.In))
				}
				return Fitted{Alias: true, Out: s.In[0].Shape}
			}},
		kind("relu", tensor.ActReLU, true, "max(x, 0)"),
		kind("sigmoid", tensor.ActSigmoid, true, "1 / (1 + exp(-x))"),
		kind("tanh", tensor.ActTanh, true, "the hyperbolic tangent"),
		kind("leaky_relu", tensor.ActLeakyReLU, true, "x if x > 0, otherwise slope times x",
			schema.Number("slope", 0.01, "the slope below 0").AtLeast(0).Nameless()),
		kind("elu", tensor.ActELU, true, "x if x > 0, otherwise alpha times (exp(x) - 1)",
			schema.Number("alpha", 1, "the output tends to -alpha for very negative x").AtLeast(0).Nameless()),
		kind("gelu", tensor.ActGELU, false, "x times the cumulative distribution function of the normal distribution"),
		kind("gelu_tanh", tensor.ActGELUTanh, false, "the tanh approximation of gelu, as in GPT-2"),
		kind("silu", tensor.ActSiLU, false, "x times sigmoid(x)"),
		hardSigmoidKind(),
		kind("hard_swish", tensor.ActHardSwish, false, "x times hard_sigmoid(x)"),
		kind("softplus", tensor.ActSoftplus, false, "log(1 + exp(x))"),
	}
}

// Apply applies the activation to x[0] in an autodiff graph, so that the layer can be used inside a custom loss.
func (a Activation) Apply(x []autodiff.Value) autodiff.Value { return x[0].Activate(a.Act, a.slope) }

// ChannelsLast implements Follower. An elementwise layer works on channels-last images unchanged.
func (a Activation) ChannelsLast() Layer { return a }

// Forward implements Layer.
func (a Activation) Forward(p *Pass) { p.Engine().ActForwardSlope(p.Y(), p.X(0), a.Act, a.slope) }

// Backward implements Layer.
func (a Activation) Backward(p *Pass) {
	if dx := p.DX(0); dx != nil {
		p.Engine().ActBackwardSlope(dx, p.DY(), p.X(0), p.Y(), a.Act, a.slope)
	}
}

// backwardInPlace backpropagates through a fused activation. It overwrites dy, the gradient of the activation's output,
// with the gradient of its input. It reads only the output y, because a fused activation does not keep its input.
func (a Activation) backwardInPlace(p *Pass, dy []float32) {
	if a.Act != tensor.ActNone {
		p.Engine().ActBackward(dy, dy, p.Y(), p.Y(), a.Act)
	}
}

// Recomputes implements Recomputer. It reports whether the output may be recomputed for the backward pass instead of
// being kept.
func (a Activation) Recomputes(bool) bool { return a.Act.ReadsX() }

// Recompute implements Recomputer.
func (a Activation) Recompute(p *Pass) { a.Forward(p) }
