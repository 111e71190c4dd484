package nn

import "fmt"

// backprop holds what an executor needs for training beyond a forward pass: the destination of
// parameter gradients, and the exchanges with other ranks.
type backprop struct {
	plan  *graphPlan
	opt   *optimizer // has the parameters that are trained
	grad  *gradient
	stats *stepStats

	share     func(words []int32) error // sums words over all ranks; nil if there is one
	shared    []int32                   // (V, words), which layers exchange within a step
	postponed pass                      // the pass that catchUp completes; its node is nil if there is none
	watch     func(running bool)        // see Trainer.WatchBackward; may be nil
	progress  func(done float64) error  // see Trainer.WatchProgress; may be nil

	counts []int32   // (V, outputs), float64s: the terms of each loss in each lane
	scales []float32 // per output: the factor of its gradient

	ready    func(bucket int) // may be nil
	lastTurn bool             // no further lanes follow
	// The numbers of final parameters, of their elements, and of announced buckets.
	params, elements, buckets int
}

func newBackprop(opt *optimizer, grad *gradient, stats *stepStats) *backprop {
	p := opt.plan
	return &backprop{plan: p, opt: opt, grad: grad, stats: stats,
		shared: make([]int32, p.spec.Lanes*p.sharedWords()), counts: make([]int32, p.spec.Lanes*2*len(p.heads)), scales: make([]float32, len(p.heads))}
}

// backpropagate adds the gradients of a batch to the sums. It calls ready, which may be nil,
// for every bucket as soon as the bucket is final.
func (e *executor) backpropagate(b *Batch, ready func(bucket int)) error {
	k := e.back
	k.ready, k.postponed = ready, pass{}
	k.params, k.elements, k.buckets = 0, 0, 0
	if e.plan.multiOutput() {
		if err := e.scaleOutputs(b); err != nil {
			return err
		}
	}
	if err := e.run(b, &k.stats.accumulator, true); err != nil {
		return err
	}
	return k.flush(e.plan.trained)
}

// scaleOutputs counts the terms of every loss over the global batch, which takes an exchange
// between the ranks. The gradients of several losses meet in the backward pass, so each must be
// divided by its count before. With local steps a lane is a batch of its own.
func (e *executor) scaleOutputs(b *Batch) error {
	k, heads := e.back, e.plan.heads
	clear(k.counts)
	for i, lane := range b.Lanes {
		e.part.cut(e.plan, b, i, i+1)
		for j := range heads {
			putFloat(k.counts, lane*len(heads)+j, e.countTerms(&heads[j]))
		}
	}
	if k.share != nil && e.plan.local.steps == 0 {
		if err := k.share(k.counts); err != nil {
			return err
		}
	}
	for j, h := range heads {
		terms := 0.0
		for lane := range e.plan.spec.Lanes {
			terms += getFloat(k.counts, lane*len(heads)+j)
		}
		if k.scales[j] = 0; terms > 0 {
			k.scales[j] = float32(h.weight / terms)
		}
	}
	return nil
}

// turn prepares the computation of lanes from to to, exclusive, of b.
func (k *backprop) turn(b *Batch, from, to int) error {
	if k.lastTurn = to == len(b.Lanes); !k.lastTurn && len(k.shared) > 0 {
		return fmt.Errorf("nn: batch_norm over the batch needs all %d rows at once, but the trainer was made for fewer", b.Len())
	}
	k.grad.direct(from, to)
	return nil
}

// addInputs adds the gradients that a layer could not write in place.
func (k *backprop) addInputs(p *pass) {
	for j, d := range p.unit.sinks {
		if d.sum != nil {
			n := k.plan.values[p.n.in[j]].elements(p.batch)
			p.Engine().Add(d.sum[:n], d.sum[:n], d.buf[:n])
		}
	}
}

// announce hands over the buckets that are final after the backward pass of node i of a network.
// A network is complete after its last backward pass, or at once if the step does not update it.
// A tied parameter belongs to the first layer that uses it, which the backward pass reaches last.
func (k *backprop) announce(s *stepState, net, i int) {
	if k.ready == nil || !k.lastTurn {
		return
	}
	p := k.plan
	for ; k.params < len(p.order); k.params++ {
		prm := &p.params[p.order[k.params]]
		owner := p.nodes[prm.node].net
		complete := !k.opt.due(owner) || s.nets[owner].backwards == p.nets[owner].passes()
		if !complete || owner == net && prm.node < i {
			break
		}
		if !prm.sparse() { // the sparse bucket comes after the whole backward pass
			k.elements += prm.Size()
		}
	}
	if s.err == nil {
		s.err = k.flush(k.elements)
	}
}

// flush hands over the buckets within the first elements of the gradient.
func (k *backprop) flush(elements int) error {
	for ; k.buckets < len(k.grad.ends) && k.grad.ends[k.buckets] <= elements; k.buckets++ {
		if q := k.grad.quantizer; q != nil {
			if err := q.pack(k.buckets, k.share); err != nil {
				return err
			}
		}
		if k.ready != nil {
			k.ready(k.buckets)
		}
	}
	return nil
}
