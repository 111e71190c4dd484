package nn

import (
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
)

// Inspection holds the losses, gradients and buffers of one step, for a comparison with another framework.
type Inspection struct {
	// Gradients has the gradient of Loss for every parameter that the step trains, under the parameter's name,
	// before clipping and weight decay.
	Gradients []Tensor
	// Buffers are the running statistics after the step.
	Buffers []Tensor
	// Loss is what training minimizes. InferenceLoss is the same in inference mode, before the step; it is NaN if
	// no record has a weight.
	Loss, InferenceLoss float64
}

// Inspect computes a step on a batch with all lanes, without other ranks. It does not update the parameters,
// but it changes the buffers: call Init or SetState before training.
func (t *Trainer) Inspect(b *Batch) (in Inspection, err error) {
	if t.replicas != nil {
		return in, errors.New("nn: with local_steps every lane has a gradient of its own; remove local_steps")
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
	t.layers.Run(0)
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

// minimized returns the loss of combined sums, reduced as in training.
func (t *Trainer) minimized(sums *graph.Accumulator) float64 {
	if t.plan.g.SumsLoss() {
		return sums.Total[1]
	}
	loss, _ := sums.Results()
	return loss
}

// meanGradients returns the gradients of a settled step, in the order of the model.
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
