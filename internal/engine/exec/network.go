package exec

import (
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
)

// Network holds the state of one network, such as the model or a discriminator, during a step.
type Network struct {
	S                   *Step
	Number              int
	Forwards, Backwards int  // the number of forward and of backward passes so far in this step
	Spent               bool // true if a backward pass has destroyed data that the last forward pass saved
	Pass                Pass
	Loss                objective.LossPass
	metric              metric.Batch
	LayerLoss           []float32 // the loss that layers add for each record; nil if no layer adds one
	part                layerPart // the layers that the last forward pass ran
}

// Plan returns the network's description in the plan.
func (n *Network) Plan() *graph.Network { return &n.S.E.Plan.Nets[n.Number] }

// ReadsBatch reports whether the network reads its input directly from the batch, instead of getting it from the
// recipe.
func (n *Network) ReadsBatch() bool {
	return n.Plan().Input.Tokens > 0 || n.Number == 0 && n.Plan().Input.Shape == nil
}

// apply runs the forward pass of some of the network's layers. The first argument is the index of the first node to
// run, and the last selects which kinds of layers run. Unless the second argument is true, apply skips a final
// activation that is fused into the loss, such as a softmax before cross-entropy.
func (n *Network) apply(from int, whole bool, part layerPart) {
	p := n.S.E.Plan
	for i := from; i < n.Plan().To; i++ {
		node := &p.Nodes[i]
		if node.Alias || !whole && node.InLoss || part != allLayers && p.Fixed[i] != (part == fixedLayers) {
			continue
		}
		if !n.reportProgress(i) {
			return
		}
		n.Pass.Enter(i, layer.SavesNothing)
		if !n.idle() {
			n.Pass.Forward()
		}
	}
}

// reportProgress calls the progress callback before node i. It returns false if the step has failed, so that the
// remaining layers are skipped.
func (n *Network) reportProgress(i int) bool {
	s, net := n.S, n.Plan()
	if s.E.Back == nil || s.E.Back.Progress == nil || n.Pass.predicts {
		return true
	}
	done := float64(i-net.From) / float64(net.To-net.From)
	switch { // Count a backward pass as twice the work of a forward pass.
	case n.Pass.back:
		done = (3 - float64(2*done)) / 3
	case s.Train:
		done /= 3
	}
	if s.E.prefix != nil && s.E.prefix.view.Computing {
		done = 0 // Only the records count toward the progress.
	}
	if s.Err == nil {
		s.Err = s.E.Back.Progress((float64(s.rowsBefore) + float64(done*float64(s.Rows()))) / float64(max(s.allRows, 1)))
	}
	return s.Err == nil
}

// idle reports whether the current layer can be skipped, because this rank has no records. In training, a layer that
// exchanges data with other ranks must run even then.
func (n *Network) idle() bool {
	return n.Pass.Rows() == 0 && (layer.Exchanges(&n.Pass.N.Fitted) == 0 || !n.Pass.Train)
}

// Backward propagates the gradient of the network's output back through its layers. If params is false, it computes
// only the gradient of the input, and leaves the gradients of the parameters unchanged.
func (n *Network) Backward(params bool) {
	net, p, k := n.Plan(), n.S.E.Plan, n.S.E.Back
	if !n.S.Train {
		return
	}
	if k.Watch != nil {
		k.Watch(true)
		defer k.Watch(false)
	}
	// An earlier backward pass has destroyed saved activations, so run the forward pass again.
	if n.Spent {
		clear(n.LayerLoss)
		n.apply(net.From, false, n.part)
	}
	n.Pass.fixed, n.Spent = !params, false
	n.Pass.back = true
	defer func() { n.Pass.back = false }()
	for i := net.To - 1; i >= net.From && n.reportProgress(i); i-- {
		if node := &p.Nodes[i]; !node.Alias && p.Backward(i) {
			n.recompute(i)
			n.Pass.Enter(i, layer.SavesAll&^n.S.E.Mem.Units[i].Saved)
			if !n.idle() {
				if n.Pass.unit.ZeroDY {
					clear(n.Pass.DY())
				}
				n.Pass.backward()
				n.Spent = n.Spent || node.Spends
				k.addInputs(&n.Pass)
			}
		}
		if n.S.E.Mem.Units[i].Pending {
			// Do not hand any gradient bucket to the all-reduce yet, because a postponed weight gradient may still be
			// missing. This also holds for a rank without records, because all ranks must start their collective
			// operations in the same order.
			continue
		}
		k.CatchUp()
		if params {
			k.announce(n.S, n.Number, i)
		}
	}
}

// recompute restores the activations that were dropped to save memory, and that the backward pass of node i is the
// first to need.
func (n *Network) recompute(i int) {
	for _, j := range n.S.E.Mem.Units[i].Recompute {
		n.Pass.Enter(j, layer.SavesNothing)
		if n.Pass.Rows() > 0 {
			n.Pass.N.Layer.(layer.Recomputer).Recompute(&n.Pass.Pass)
		}
	}
}
