package nn

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
)

// Network is one of a recipe's networks during a step.
type Network struct {
	net  *netState
	step *Step
}

// Loss compares the output with y, which holds one target per record, by the job's loss.
// It adds the result to the loss of the network and, in training, leaves the gradient
// with respect to the output for Backward. Only the last network of a recipe has a loss.
func (n *Network) Loss(y Targets) { n.LossFor(n, y) }

// LossFor works like Loss, but adds the result to the loss of another network.
func (n *Network) LossFor(of *Network, y Targets) {
	if n.net.number != len(n.net.s.nets)-1 {
		n.net.s.fail("network %d has a loss, but the job's loss reads the output of the last network, %d", n.net.number, len(n.net.s.nets)-1)
		return
	}
	n.net.score(0, y, of.net.number, of.net.layerLoss)
}

// Losses returns the losses of the rows, without weights, from the last Loss.
func (n *Network) Losses() []float32 { return n.net.loss.Loss }

// LayerLosses returns what layers added to the loss of every record in the last Forward,
// or nil if no layer does so.
func (n *Network) LayerLosses() []float32 { return n.net.layerLoss }

// Forward applies the network to x, which holds as many inputs as the step has rows, or, if x
// is nil, the model to the features of the batch. It returns the output that the loss reads. x
// must not change before the last Backward.
func (n *Network) Forward(x []float32) []float32 {
	net, s, e := n.net.plan(), n.net.s, n.net.s.e
	if x == nil && n.net.number == 0 && !e.plan.recipe.Drawn {
		x = n.step.X()
	}
	switch rows := s.Rows(); {
	case n.net.forwards == net.passes():
		s.fail("network %d runs forward more often than NetworkSpec.Passes, %d", n.net.number, net.passes())
	case !n.net.readsBatch() && len(x) != rows*shapes.Size(net.Input.Shape):
		s.fail("network %d got %d numbers, but %d records of %s have %d", n.net.number, len(x), rows,
			shapes.String(net.Input.Shape), rows*shapes.Size(net.Input.Shape))
	default:
		n.net.pass = pass{e: e, net: n.net, batch: s.batch, train: s.train || s.calibrating, draws: true, params: e.params, nth: n.net.forwards}
		if h := &e.plan.heads[0]; h.target.Along != "" {
			n.net.pass.mask = s.batch.Targets[h.column].Mask
		}
		if s.train {
			n.net.pass.params = e.back.opt.params
		}
		if !n.net.readsBatch() {
			e.mem.acts[net.input] = x
		}
		n.net.forwards++
		n.net.spent = false
		clear(n.net.layerLoss)
		n.net.run(x, slices.ContainsFunc(e.plan.heads, func(h planHead) bool { return h.whole }))
	}
	if e.plan.chunked != nil {
		return nil // the logits never exist as a whole
	}
	if root := e.plan.values[net.logits].root; s.err != nil && e.plan.values[root].node < 0 {
		return nil // the network only reshapes an input, which it may not have got
	}
	return e.activation(net.logits, s.batch)
}

// Gradient returns the gradient with respect to the output, which Loss or the recipe
// writes. It is nil if nothing needs it.
func (n *Network) Gradient() []float32 { return n.net.s.e.gradient(n.net.plan().logits, n.net.s.batch) }

// InputGradient returns the gradient with respect to the input that Backward or
// BackwardInput computed, for networks with NetworkSpec.InputGradient.
func (n *Network) InputGradient() []float32 {
	return n.net.s.e.gradient(n.net.plan().input, n.net.s.batch)
}

// Backward propagates the gradient with respect to the output back through the last
// Forward, and adds to the gradients of the parameters. In evaluations it does nothing.
func (n *Network) Backward() {
	if n.net.backwards++; n.net.backwards > n.net.plan().passes() {
		n.net.s.fail("network %d runs backward more often than NetworkSpec.Passes, %d", n.net.number, n.net.plan().passes())
		return
	}
	if n.net.s.train && !n.step.Updates(n.net.number) {
		n.net.s.fail("network %d runs backward in a step that does not update it", n.net.number)
		return
	}
	n.net.backward(true)
}

// BackwardInput works like Backward, but computes only InputGradient and leaves the
// gradients of the parameters unchanged.
func (n *Network) BackwardInput() { n.net.backward(false) }
