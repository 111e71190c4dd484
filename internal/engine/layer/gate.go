package layer

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// gated is a multiply layer into which the activation of one input has been fused, as in the MLP of Llama:
//
//	y = act(gate) * x
//
// The embedded composition is the plain product, which model export needs.
type gated struct {
	composition
	act  tensor.Act
	gate int // gate is the index of the input that is activated.
}

// Gated returns a layer that applies the activation a to one input, and then computes the multiply layer l. Both inputs
// must have the same shape. It returns nil if the two cannot be fused.
func Gated(l Layer, input int, a Activation) Layer {
	product, ok := l.(composition)
	if !ok || !a.Act.ReadsX() {
		return nil
	}
	return gated{product, a.Act, input}
}

func (l gated) Forward(p *Pass) { p.Engine().Gate(p.Y(), p.X(l.gate), p.X(1-l.gate), l.act) }

// Backward implements Layer. The planner fuses only gates that need a gradient.
func (l gated) Backward(p *Pass) {
	p.Engine().GateBackward(p.DX(l.gate), p.DX(1-l.gate), p.DY(), p.X(l.gate), p.X(1-l.gate), l.act)
}

func (l gated) Recompute(p *Pass)   { l.Forward(p) }
func (l gated) ChannelsLast() Layer { return l }
