package nn

import (
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
)

// netState is one of the networks during a step.
type netState struct {
	s                   *stepState
	number              int
	forwards, backwards int  // number of calls in this step
	spent               bool // a backward pass has destroyed what the last forward pass kept
	pass                pass
	loss                LossPass
	metric              metric.Batch
	layerLoss           []float32 // losses from layers, per record; nil without
	part                layerPart // the layers that the last forward pass ran
}

func (n *netState) plan() *planNetwork { return &n.s.e.plan.nets[n.number] }

// readsBatch reports whether the network takes its input from the batch: see Plan.modelInputs.
func (n *netState) readsBatch() bool {
	return n.plan().Input.Tokens > 0 || n.number == 0 && n.plan().Input.Shape == nil
}

// apply runs the given part of the layers, starting at a node. If whole is false, it
// skips activations that are part of a loss.
func (n *netState) apply(from int, whole bool, part layerPart) {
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
func (n *netState) proceeds(i int) bool {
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
func (n *netState) idle() bool {
	return n.pass.Rows() == 0 && (exchanges(&n.pass.n.Fitted) == 0 || !n.pass.train)
}

func (n *netState) backward(params bool) {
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
func (n *netState) recompute(i int) {
	for _, j := range n.s.e.mem.units[i].recompute {
		if n.pass.enter(j, savesNothing); n.pass.Rows() > 0 {
			n.pass.n.Layer.(recomputer).recompute(&n.pass.Pass)
		}
	}
}
