package exec

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/training"
)

// backprop holds what an executor needs for training in addition to a forward pass: the destination of the parameter
// gradients, and the means to exchange data with other ranks.
type backprop struct {
	plan  *graph.Plan
	Opt   *training.Optimizer // Opt is the optimizer, which holds the parameters that are trained.
	Grad  *training.Gradient
	stats *training.Stats

	Share func(words []int32) error // sums its argument over all ranks; nil if there is only one rank
	// shared is the buffer in which layers such as batch_norm exchange statistics with other ranks. It has one row for
	// each lane (a slice of the batch).
	shared []int32
	// Postponed is the backward pass of the layer whose weight gradient has been postponed, and which CatchUp must
	// finish. Postponed.N is nil if there is no such layer.
	Postponed Pass
	Watch     func(running bool)       // called when a backward pass begins and ends; may be nil
	Progress  func(done float64) error // called before each layer with the fraction of the work that is done; may be nil

	// head holds the first few records of the batch, on which a trial run estimates the scale of the gradients.
	// Executor.Head selects them.
	head window

	// counts holds the number of loss terms for each lane (a slice of the batch) and each model output. Each count is a
	// float64, encoded as two int32s.
	counts []int32
	// scales holds, for each output of the model, the factor by which the gradient of its loss is multiplied.
	scales []float32

	ready func(bucket int) // called for each bucket of the gradient once it is final; may be nil
	// lastTurn is true while the last part of a batch is being computed. A batch that does not fit into the executor's
	// memory is computed in several parts, called turns.
	lastTurn bool
	// These counters track the progress of the backward pass. params counts the parameters whose gradients are final,
	// and elements is the total size of those gradients. buckets counts the gradient buckets that have been passed to
	// the ready callback.
	params, elements, buckets int
}

// NewBackprop returns the training state for an executor that adds its gradients to grad, and its losses and metrics to
// stats.
func NewBackprop(opt *training.Optimizer, grad *training.Gradient, stats *training.Stats) *backprop {
	p := opt.Plan
	return &backprop{plan: p, Opt: opt, Grad: grad, stats: stats,
		shared: make([]int32, p.Spec.Lanes*p.SharedWords()), counts: make([]int32, p.Spec.Lanes*2*len(p.Heads)), scales: make([]float32, len(p.Heads))}
}

// Backpropagate runs the forward and the backward pass on a batch, and adds the gradients to e.Back.Grad. It calls
// ready, which may be nil, for each bucket of the gradient as soon as that bucket is final.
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
	if e.prefix != nil {
		if err := e.prefix.backward(e, b); err != nil {
			return err
		}
	}
	k.flush(e.Plan.Trained)
	return nil
}

// scaleOutputs computes the gradient scale for each loss of a model with several outputs. Their gradients mix in the
// backward pass, so each must be divided by its own number of terms beforehand. The terms are counted over the global
// batch, which takes an exchange between the ranks. With local steps there is no exchange, because each lane trains on
// its own.
func (e *Executor) scaleOutputs(b *record.Batch) error {
	k, heads := e.Back, e.Plan.Heads
	clear(k.counts)
	for i, lane := range b.Lanes {
		e.Part.cut(e.Plan, b, i, i+1)
		for j := range heads {
			graph.PutFloat(k.counts, lane*len(heads)+j, e.countTerms(j))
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
		k.scales[j] = 0
		if terms > 0 {
			k.scales[j] = float32(h.Factor / terms)
		}
	}
	return nil
}

// turn prepares the gradient for a pass over one part of batch b, the lanes (slices) in [from, to). It returns an error
// if more lanes follow, but a layer needs the whole batch at once.
func (k *backprop) turn(b *record.Batch, from, to int) error {
	k.lastTurn = to == len(b.Lanes) && k.plan.Prefix == nil // The backward pass of a shared prefix comes after all lanes.
	if !k.lastTurn && len(k.shared) > 0 {
		return fmt.Errorf("nn: batch_norm over the batch needs all %d rows at once, but the trainer was created for fewer rows", b.Len())
	}
	k.Grad.Direct(from, to)
	return nil
}

// bypassTemporaries lets the current layer add its input gradients directly to the accumulated gradients of those
// inputs, if it can do so in this pass (see layer.PassAdder).
func (p *Pass) bypassTemporaries() {
	if l, ok := p.N.Layer.(layer.PassAdder); !ok || !l.AddsIn(&p.Pass) {
		return
	}
	node := &p.unit.node
	for j, d := range p.unit.sinks {
		if d.sum != nil {
			node.DX[j], node.Adds[j] = d.sum[:len(node.DX[j])], true
		}
	}
}

// addInputs adds the input gradients that the current layer has written to temporary buffers to the accumulated
// gradients of those inputs. Temporary buffers are needed when several layers read the same input.
func (k *backprop) addInputs(p *Pass) {
	for j, d := range p.unit.sinks {
		switch adds := &p.unit.node.Adds[j]; {
		case d.sum == nil:
		case *adds: // The layer has bypassed the temporary buffer, which holds only for this pass.
			*adds = false
		default:
			n := k.plan.Values[p.N.In[j]].Elements(p.Batch)
			p.Engine().Add(d.sum[:n], d.sum[:n], d.buf[:n])
		}
	}
}

// announce is called when the backward pass of the given network has passed node i. It hands the gradient buckets that
// have thereby become final to the ready callback, so that their all-reduce can start.
//
// A gradient can be final only in its network's last backward pass of the step, or at once if the step does not update
// that network. A tied parameter belongs to the first layer that uses it, which the backward pass reaches last.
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
		// Sparse gradients do not count, because their bucket is announced only after the whole backward pass.
		if !prm.Sparse() {
			k.elements += prm.Size()
		}
	}
	if s.Err == nil {
		k.flush(k.elements)
	}
}

// flush passes completed gradient buckets to the ready callback. The argument is the number of elements, counted from
// the start of the gradient, that are final. Buckets that were already reported are skipped.
func (k *backprop) flush(elements int) {
	for ; k.buckets < len(k.Grad.Ends) && k.Grad.Ends[k.buckets] <= elements; k.buckets++ {
		if k.ready != nil {
			k.ready(k.buckets)
		}
	}
}

// CatchUp computes the weight gradient that a layer has postponed, if there is one.
func (k *backprop) CatchUp() {
	if p := &k.Postponed; p.N != nil {
		p.N.Layer.(layer.Postponer).BackwardWeights(&p.Pass)
		p.N = nil
	}
}
