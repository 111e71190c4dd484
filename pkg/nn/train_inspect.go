package nn

import (
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
)

// Inspection holds the losses, gradients and buffers of one step, for a comparison with another framework.
type Inspection struct {
	// Gradients holds the gradient of Loss for every parameter that the step trains, before clipping and weight decay.
	// Each tensor has the name of its parameter.
	Gradients []Tensor
	// Buffers are the running statistics after the step.
	Buffers []Tensor
	// Loss is the quantity that training minimizes. InferenceLoss is the same quantity, computed in inference mode
	// before the step. It is NaN if no record has a nonzero weight.
	Loss, InferenceLoss float64
}

// Inspect computes the loss and the gradients of one step without other ranks, so b must contain all lanes of the
// batch. Inspect does not update the parameters, but it does update running statistics. Call Init or SetState
// afterwards, before you train.
func (t *Trainer) Inspect(b *Batch) (in Inspection, err error) {
	if t.replicas != nil {
		return in, errors.New("nn: cannot inspect the gradient of a job with local_steps, because each slice of the batch trains its " +
			"own copy of the model; remove local_steps")
	}
	if in.InferenceLoss, err = t.inferenceLoss(b); err != nil {
		return in, err
	}
	for o := (Outcome{Repeat: true}); o.Repeat; {
		if err := t.Gradient(b, nil); err != nil {
			return in, err
		}
		if o, err = t.completeSums(); err != nil {
			return in, err
		}
	}
	t.layers.Run(int(t.opt.Updates[0])+1, 1)
	in.Gradients, in.Loss = t.meanGradients(), t.minimized(&t.stats.Accumulator)
	for j, buffer := range t.plan.g.Buffers {
		in.Buffers = append(in.Buffers, Tensor{Name: buffer.FullName, Shape: slices.Clone(buffer.Shape), F32: slices.Clone(t.params.Buffers[j])})
	}
	return in, nil
}

func (t *Trainer) inferenceLoss(b *Batch) (float64, error) {
	v := NewEvaluator(t.exec)
	if err := v.Add(b); err != nil {
		return 0, err
	}
	v.sums.Combine(v.Stats(), 2*t.plan.g.Layout.Totals)
	return t.minimized(&v.sums), nil
}

// minimized returns the loss that training minimizes, from totals that have been combined over all lanes. It is a sum
// or a mean, depending on the job's loss.
func (t *Trainer) minimized(sums *graph.Accumulator) float64 {
	if t.plan.g.SumsLoss() {
		return sums.Total[1]
	}
	loss, _ := sums.Results()
	return loss
}

// meanGradients returns a float32 copy of the mean gradient of each parameter that the step trains, in the order of the
// model. completeSums must have accepted the step.
func (t *Trainer) meanGradients() (all []Tensor) {
	p := t.plan.g
	for n := range p.Nets {
		t.grad.Average(n, t.stats)
	}
	for _, j := range slices.Sorted(slices.Values(p.Order)) {
		prm := &p.Params[j]
		if !t.opt.Due(p.Nodes[prm.Node].Net) {
			continue
		}
		g := make([]float32, prm.Size())
		if prm.Sparse() {
			t.grad.Expand(t.grad.Eng, g, j, 0)
		} else {
			t.grad.Mean(t.grad.Eng, g, j, 0)
		}
		all = append(all, prm.Tensor("", g))
	}
	return all
}
