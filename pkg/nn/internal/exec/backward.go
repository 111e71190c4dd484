package exec

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/training"
)

// backprop holds what an executor needs for training beyond a forward pass: the destination of
// parameter gradients, and the exchanges with other ranks.
type backprop struct {
	plan  *graph.Plan
	Opt   *training.Optimizer // has the parameters that are trained
	Grad  *training.Gradient
	stats *training.Stats

	Share     func(words []int32) error // sums words over all ranks; nil if there is one
	shared    []int32                   // (V, words), which layers exchange within a step
	Postponed Pass                      // the pass that CatchUp completes; its node is nil if there is none
	Watch     func(running bool)        // see Trainer.WatchBackward; may be nil
	Progress  func(done float64) error  // see Trainer.WatchProgress; may be nil

	head window // see Executor.Head

	counts []int32   // (V, outputs), float64s: the terms of each loss in each lane
	scales []float32 // per output: the factor of its gradient

	ready    func(bucket int) // may be nil
	lastTurn bool             // no further lanes follow
	// The numbers of final parameters, of their elements, and of announced buckets.
	params, elements, buckets int
}

// NewBackprop returns what an executor needs to add to these sums.
func NewBackprop(opt *training.Optimizer, grad *training.Gradient, stats *training.Stats) *backprop {
	p := opt.Plan
	return &backprop{plan: p, Opt: opt, Grad: grad, stats: stats,
		shared: make([]int32, p.Spec.Lanes*p.SharedWords()), counts: make([]int32, p.Spec.Lanes*2*len(p.Heads)), scales: make([]float32, len(p.Heads))}
}

// Backpropagate adds the gradients of a batch to the sums. It calls ready, which may be nil,
// for every bucket as soon as the bucket is final.
func (e *Executor) Backpropagate(b *record.Batch, ready func(bucket int)) error {
	k := e.Back
	k.ready, k.Postponed = ready, Pass{}
	k.params, k.elements, k.buckets = 0, 0, 0
	if e.Plan.MultiOutput() {
		if err := e.scaleOutputs(b); err != nil {
			return err
		}
	}
	if err := e.Run(b, &k.stats.Accumulator, true); err != nil {
		return err
	}
	k.flush(e.Plan.Trained)
	return nil
}

// scaleOutputs counts the terms of every loss over the global batch, which takes an exchange
// between the ranks. The gradients of several losses meet in the backward pass, so each must be
// divided by its count before. With local steps a lane is a batch of its own.
func (e *Executor) scaleOutputs(b *record.Batch) error {
	k, heads := e.Back, e.Plan.Heads
	clear(k.counts)
	for i, lane := range b.Lanes {
		e.Part.cut(e.Plan, b, i, i+1)
		for j := range heads {
			graph.PutFloat(k.counts, lane*len(heads)+j, e.countTerms(&heads[j]))
		}
	}
	if k.Share != nil && e.Plan.Local.Steps == 0 {
		if err := k.Share(k.counts); err != nil {
			return err
		}
	}
	for j, h := range heads {
		terms := 0.0
		for lane := range e.Plan.Spec.Lanes {
			terms += graph.GetFloat(k.counts, lane*len(heads)+j)
		}
		if k.scales[j] = 0; terms > 0 {
			k.scales[j] = float32(h.Factor / terms)
		}
	}
	return nil
}

// turn prepares the computation of lanes from to to, exclusive, of b.
func (k *backprop) turn(b *record.Batch, from, to int) error {
	if k.lastTurn = to == len(b.Lanes); !k.lastTurn && len(k.shared) > 0 {
		return fmt.Errorf("nn: batch_norm over the batch needs all %d rows at once, but the trainer was made for fewer", b.Len())
	}
	k.Grad.Direct(from, to)
	return nil
}

// addInputs adds the gradients that a layer could not write in place.
func (k *backprop) addInputs(p *Pass) {
	for j, d := range p.unit.sinks {
		if d.sum != nil {
			n := k.plan.Values[p.N.In[j]].Elements(p.Batch)
			p.Engine().Add(d.sum[:n], d.sum[:n], d.buf[:n])
		}
	}
}

// announce hands over the buckets that are final after the backward pass of node i of a network.
// A network is complete after its last backward pass, or at once if the step does not update it.
// A tied parameter belongs to the first layer that uses it, which the backward pass reaches last.
func (k *backprop) announce(s *Step, net, i int) {
	if k.ready == nil || !k.lastTurn {
		return
	}
	p := k.plan
	for ; k.params < len(p.Order); k.params++ {
		prm := &p.Params[p.Order[k.params]]
		owner := p.Nodes[prm.Node].Net
		complete := !k.Opt.Due(owner) || s.Nets[owner].Backwards == p.Nets[owner].Runs()
		if !complete || owner == net && prm.Node < i {
			break
		}
		if !prm.Sparse() { // the sparse bucket comes after the whole backward pass
			k.elements += prm.Size()
		}
	}
	if s.Err == nil {
		k.flush(k.elements)
	}
}

// flush hands over the buckets within the first elements of the gradient.
func (k *backprop) flush(elements int) {
	for ; k.buckets < len(k.Grad.Ends) && k.Grad.Ends[k.buckets] <= elements; k.buckets++ {
		if k.ready != nil {
			k.ready(k.buckets)
		}
	}
}

// CatchUp does the postponed work, if there is any.
func (k *backprop) CatchUp() {
	if p := &k.Postponed; p.N != nil {
		p.N.Layer.(layer.Postponer).BackwardWeights(&p.Pass)
		p.N = nil
	}
}
