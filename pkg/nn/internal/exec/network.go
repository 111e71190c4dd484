package exec

import (
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/objective"
)

// Network is one of the networks during a step.
type Network struct {
	S                   *Step
	Number              int
	Forwards, Backwards int  // number of calls in this step
	Spent               bool // a backward pass has destroyed what the last forward pass kept
	Pass                Pass
	Loss                objective.LossPass
	metric              metric.Batch
	LayerLoss           []float32 // losses from layers, per record; nil without
	part                layerPart // the layers that the last forward pass ran
}

// Plan returns the layers of the network.
func (n *Network) Plan() *graph.Network { return &n.S.E.Plan.Nets[n.Number] }

// ReadsBatch reports whether the network takes its input from the batch, not from the recipe.
func (n *Network) ReadsBatch() bool {
	return n.Plan().Input.Tokens > 0 || n.Number == 0 && n.Plan().Input.Shape == nil
}

// apply runs the given part of the layers, starting at a node. If whole is false, it
// skips activations that are part of a loss.
func (n *Network) apply(from int, whole bool, part layerPart) {
	p := n.S.E.Plan
	for i := from; i < n.Plan().To; i++ {
		node := &p.Nodes[i]
		if node.Alias || !whole && node.InLoss || part != allLayers && p.Fixed[i] != (part == fixedLayers) {
			continue
		}
		if !n.proceeds(i) {
			return
		}
		if n.Pass.Enter(i, layer.SavesNothing); !n.idle() {
			n.Pass.Forward()
		}
	}
}

// proceeds reports the progress before node i, and whether the step may go on.
func (n *Network) proceeds(i int) bool {
	s, net := n.S, n.Plan()
	if s.E.Back == nil || s.E.Back.Progress == nil || n.Pass.predicts {
		return true
	}
	done := float64(i-net.From) / float64(net.To-net.From)
	switch { // a backward pass is twice the work of a forward pass
	case n.Pass.back:
		done = (3 - float64(2*done)) / 3
	case s.Train:
		done /= 3
	}
	if s.Err == nil {
		s.Err = s.E.Back.Progress((float64(s.rowsBefore) + float64(done*float64(s.Rows()))) / float64(max(s.allRows, 1)))
	}
	return s.Err == nil
}

// idle reports whether the layer of the pass has nothing to do. In a step without records only
// the layers that exchange words with other ranks run.
func (n *Network) idle() bool {
	return n.Pass.Rows() == 0 && (layer.Exchanges(&n.Pass.N.Fitted) == 0 || !n.Pass.Train)
}

// Backward propagates the gradient of the output; without params, only to the input.
func (n *Network) Backward(params bool) {
	net, p, k := n.Plan(), n.S.E.Plan, n.S.E.Back
	if !n.S.Train {
		return
	}
	if k.Watch != nil {
		k.Watch(true)
		defer k.Watch(false)
	}
	if n.Spent {
		clear(n.LayerLoss)
		n.apply(net.From, false, n.part)
	}
	n.Pass.fixed, n.Spent = !params, false
	n.Pass.back = true
	defer func() { n.Pass.back = false }()
	for i := net.To - 1; i >= net.From && n.proceeds(i); i-- {
		if node := &p.Nodes[i]; !node.Alias && p.Backward(i) {
			n.recompute(i)
			if n.Pass.Enter(i, layer.SavesAll&^n.S.E.Mem.Units[i].Saved); !n.idle() {
				if n.Pass.unit.ZeroDY {
					clear(n.Pass.DY())
				}
				n.Pass.backward()
				n.Spent = n.Spent || node.Spends
				k.addInputs(&n.Pass)
			}
		}
		if n.S.E.Mem.Units[i].Pending {
			continue // also on a rank without records: all announce a bucket between the same exchanges
		}
		k.CatchUp()
		if params {
			k.announce(n.S, n.Number, i)
		}
	}
}

// recompute computes the activations again that the backward pass of node i is the first to read.
func (n *Network) recompute(i int) {
	for _, j := range n.S.E.Mem.Units[i].Recompute {
		if n.Pass.Enter(j, layer.SavesNothing); n.Pass.Rows() > 0 {
			n.Pass.N.Layer.(layer.Recomputer).Recompute(&n.Pass.Pass)
		}
	}
}
