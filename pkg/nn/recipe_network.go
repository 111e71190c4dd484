package nn

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/exec"
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// Network is the handle through which a recipe runs one of its networks during a step.
type Network struct {
	net  *exec.Network
	step *Step
}

// Loss applies the job's loss to the network's output and y, which holds one target per record. It adds the result to
// the network's total loss. In training, it also stores the gradient with respect to the output for Backward. Only the
// last network of a recipe may call Loss.
func (n *Network) Loss(y Targets) { n.LossFor(n, y) }

// LossFor is like Loss, but adds the result to the total loss of the network that is passed as the first argument. A
// GAN uses it to compute the generator's loss from the discriminator's output.
func (n *Network) LossFor(of *Network, y Targets) {
	if n.net.Number != len(n.net.S.Nets)-1 {
		n.net.S.Fail("Loss or LossFor was called on Step.Network(%d), but only the last network can compute the loss; call it on "+
			"Step.Network(%d)", n.net.Number, len(n.net.S.Nets)-1)
		return
	}
	n.net.Score(0, y, of.net.Number, of.net.LayerLoss)
}

// Losses returns the unweighted loss of each row, as computed by the last call of Loss.
func (n *Network) Losses() []float32 { return n.net.Loss.Loss }

// LayerLosses returns, for each record, the loss that layers added during the last Forward, such as the KL divergence
// of a variational autoencoder. It returns nil if no layer adds a loss.
func (n *Network) LayerLosses() []float32 { return n.net.LayerLoss }

// Forward runs the network on x, which holds one input for each record of the step. For the model, x may be nil, in
// which case the model reads the features of the batch. Forward returns the output that the loss reads. x must not
// change until the last Backward has returned.
func (n *Network) Forward(x []float32) []float32 {
	net, s, e := n.net.Plan(), n.net.S, n.net.S.E
	if x == nil && n.net.Number == 0 && !e.Plan.Recipe.Drawn {
		x = n.step.X()
	}
	switch rows := s.Rows(); {
	case n.net.Forwards == net.Runs():
		s.Fail("Forward was called too often on Step.Network(%d). NetworkSpec.Passes limits the calls per step to %d",
			n.net.Number, net.Runs())
	case !n.net.ReadsBatch() && len(x) != rows*shapes.Size(net.Input.Shape):
		s.Fail("the input of Step.Network(%d).Forward has the wrong length: it has %d numbers, but %d records of shape %s need %d",
			n.net.Number, len(x), rows,
			shapes.String(net.Input.Shape), rows*shapes.Size(net.Input.Shape))
	default:
		n.net.Pass = exec.Pass{E: e, Net: n.net, Batch: s.Batch, Train: s.Train || s.Calibrating, Draws: true, Params: e.Params, Nth: n.net.Forwards}
		if h := &e.Plan.Heads[0]; h.Truth.Along != "" {
			n.net.Pass.Mask = s.Batch.Targets[h.Column].Mask
		}
		if s.Train {
			n.net.Pass.Params = e.Back.Opt.Params
		}
		if !n.net.ReadsBatch() {
			e.Mem.Acts[net.InputValue] = x
		}
		n.net.Forwards++
		n.net.Spent = false
		clear(n.net.LayerLoss)
		n.net.Run(x, slices.ContainsFunc(e.Plan.Heads, func(h graph.Head) bool { return h.Whole }))
	}
	if e.Plan.Chunked != nil {
		return nil // The logits of a large vocabulary are computed in chunks, and never exist as a whole.
	}
	if root := e.Plan.Values[net.Logits].Root; s.Err != nil && e.Plan.Values[root].Node < 0 {
		// The network only reshapes its input, and after an error that input may be unset, so there is no output to
		// return.
		return nil
	}
	return e.Activation(net.Logits, s.Batch)
}

// Gradient returns the buffer for the gradient with respect to the network's output. Either Loss or the recipe fills it
// before Backward. It is nil if nothing needs this gradient.
func (n *Network) Gradient() []float32 { return n.net.S.E.Gradient(n.net.Plan().Logits, n.net.S.Batch) }

// InputGradient returns the gradient with respect to the network's input, as computed by the last Backward or
// BackwardInput. It is available only if NetworkSpec.InputGradient is set for the network.
func (n *Network) InputGradient() []float32 {
	return n.net.S.E.Gradient(n.net.Plan().InputValue, n.net.S.Batch)
}

// Backward propagates the gradient of the output back through the last Forward, and adds the result to the gradients of
// the parameters. It does nothing during an evaluation.
func (n *Network) Backward() {
	n.net.Backwards++
	if n.net.Backwards > n.net.Plan().Runs() {
		n.net.S.Fail("Backward was called too often on Step.Network(%d). NetworkSpec.Passes limits the calls per step to %d",
			n.net.Number, n.net.Plan().Runs())
		return
	}
	if n.net.S.Train && !n.step.Updates(n.net.Number) {
		n.net.S.Fail("Backward was called on Step.Network(%d), but this step does not update that network; call Backward only if "+
			"Step.Updates returns true", n.net.Number)
		return
	}
	n.net.Backward(true)
}

// BackwardInput works like Backward, but computes only InputGradient and leaves the
// gradients of the parameters unchanged.
func (n *Network) BackwardInput() { n.net.Backward(false) }
