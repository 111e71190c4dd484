package nn

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
)

// Network is one of a recipe's networks during a step.
type Network struct {
	s                   *Step
	number              int
	forwards, backwards int  // number of calls in this step
	spent               bool // a backward pass has destroyed what the last forward pass kept
	pass                pass
	loss                LossPass
	metric              metric.Batch
	layerLoss           []float32 // losses from layers, per record; nil without
	part                layerPart // the layers that the last forward pass ran
}

func (n *Network) plan() *planNetwork { return &n.s.e.plan.nets[n.number] }

// readsBatch reports whether the network takes its input from the batch: see Plan.modelInputs.
func (n *Network) readsBatch() bool {
	return n.plan().Input.Tokens > 0 || n.number == 0 && n.plan().Input.Shape == nil
}

// Forward applies the network to x, which holds as many inputs as the step has rows, or, if x
// is nil, the model to the features of the batch. It returns the output that the loss reads. x
// must not change before the last Backward.
func (n *Network) Forward(x []float32) []float32 {
	net, s, e := n.plan(), n.s, n.s.e
	if x == nil && n.number == 0 && !e.plan.recipe.Drawn {
		x = s.X()
	}
	switch rows := s.Rows(); {
	case n.forwards == net.passes():
		s.fail("network %d runs forward more often than NetworkSpec.Passes, %d", n.number, net.passes())
	case !n.readsBatch() && len(x) != rows*shapes.Size(net.Input.Shape):
		s.fail("network %d got %d numbers, but %d records of %s have %d", n.number, len(x), rows,
			shapeString(net.Input.Shape), rows*shapes.Size(net.Input.Shape))
	default:
		n.pass = pass{e: e, net: n, batch: s.batch, train: s.train || s.calibrating, draws: true, params: e.params, nth: n.forwards}
		if h := &e.plan.heads[0]; h.target.Along != "" {
			n.pass.mask = s.batch.Targets[h.column].Mask
		}
		if s.train {
			n.pass.params = e.back.opt.params
		}
		if !n.readsBatch() {
			e.mem.acts[net.input] = x
		}
		n.forwards++
		n.spent = false
		clear(n.layerLoss)
		n.run(x, slices.ContainsFunc(e.plan.heads, func(h planHead) bool { return h.whole }))
	}
	if e.plan.chunked != nil {
		return nil // the logits never exist as a whole
	}
	if root := e.plan.values[net.logits].root; s.err != nil && e.plan.values[root].node < 0 {
		return nil // the network only reshapes an input, which it may not have got
	}
	return e.activation(net.logits, s.batch)
}

// apply runs the given part of the layers, starting at a node. If whole is false, it
// skips activations that are part of a loss.
func (n *Network) apply(from int, whole bool, part layerPart) {
	p := n.s.e.plan
	for i := from; i < n.plan().to; i++ {
		node := &p.nodes[i]
		if node.Alias || !whole && node.inLoss || part != allLayers && p.fixed[i] != (part == fixedLayers) {
			continue
		}
		if !n.proceeds(i) {
			return
		}
		if n.pass.enter(i, savesNothing); !n.idle() {
			n.pass.forward()
		}
	}
}

// proceeds reports the progress before node i, and whether the step may go on.
func (n *Network) proceeds(i int) bool {
	s, net := n.s, n.plan()
	if s.e.back == nil || s.e.back.progress == nil || n.pass.predicts {
		return true
	}
	done := float64(i-net.from) / float64(net.to-net.from)
	switch { // a backward pass is twice the work of a forward pass
	case n.pass.back:
		done = (3 - float64(2*done)) / 3
	case s.train:
		done /= 3
	}
	if s.err == nil {
		s.err = s.e.back.progress((float64(s.rowsBefore) + float64(done*float64(s.Rows()))) / float64(max(s.allRows, 1)))
	}
	return s.err == nil
}

// idle reports whether the layer of the pass has nothing to do. In a step without records only
// the layers that exchange words with other ranks run.
func (n *Network) idle() bool {
	return n.pass.Rows() == 0 && (exchanges(&n.pass.n.Fitted) == 0 || !n.pass.train)
}

// Gradient returns the gradient with respect to the output, which Loss or the recipe
// writes. It is nil if nothing needs it.
func (n *Network) Gradient() []float32 { return n.s.e.gradient(n.plan().logits, n.s.batch) }

// InputGradient returns the gradient with respect to the input that Backward or
// BackwardInput computed, for networks with NetworkSpec.InputGradient.
func (n *Network) InputGradient() []float32 { return n.s.e.gradient(n.plan().input, n.s.batch) }

// Backward propagates the gradient with respect to the output back through the last
// Forward, and adds to the gradients of the parameters. In evaluations it does nothing.
func (n *Network) Backward() {
	if n.backwards++; n.backwards > n.plan().passes() {
		n.s.fail("network %d runs backward more often than NetworkSpec.Passes, %d", n.number, n.plan().passes())
		return
	}
	if n.s.train && !n.s.Updates(n.number) {
		n.s.fail("network %d runs backward in a step that does not update it", n.number)
		return
	}
	n.backward(true)
}

// BackwardInput works like Backward, but computes only InputGradient and leaves the
// gradients of the parameters unchanged.
func (n *Network) BackwardInput() { n.backward(false) }

func (n *Network) backward(params bool) {
	net, p, k := n.plan(), n.s.e.plan, n.s.e.back
	if !n.s.train {
		return
	}
	if k.watch != nil {
		k.watch(true)
		defer k.watch(false)
	}
	if n.spent {
		clear(n.layerLoss)
		n.apply(net.from, false, n.part)
	}
	n.pass.fixed, n.spent = !params, false
	n.pass.back = true
	defer func() { n.pass.back = false }()
	for i := net.to - 1; i >= net.from && n.proceeds(i); i-- {
		if node := &p.nodes[i]; !node.Alias && p.backward(i) {
			n.recompute(i)
			if n.pass.enter(i, savesAll&^n.s.e.mem.units[i].saved); !n.idle() {
				n.pass.backward()
				n.spent = n.spent || node.Spends
				k.addInputs(&n.pass)
			}
		}
		if n.s.e.mem.units[i].pending {
			continue // also on a rank without records: all announce a bucket between the same exchanges
		}
		k.catchUp()
		if params {
			k.announce(n.s, n.number, i)
		}
	}
}

// recompute computes the activations again that the backward pass of node i is the first to read.
func (n *Network) recompute(i int) {
	for _, j := range n.s.e.mem.units[i].recompute {
		if n.pass.enter(j, savesNothing); n.pass.Rows() > 0 {
			n.pass.n.Layer.(recomputer).recompute(&n.pass.Pass)
		}
	}
}
