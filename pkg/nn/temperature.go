package nn

import (
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
)

// linearHead returns the index of the model's last layer if it is a linear head, and otherwise -1. A linear head
// computes the only output, and has trained parameters that no other layer shares.
func (p *Plan) linearHead() int {
	g := p.g
	last := len(g.Nodes) - 1
	if len(g.Nets) != 1 || len(g.Heads) != 1 || last < 0 || g.Nodes[last].OutValue != g.OutputValue(0) {
		return -1
	}
	n := &g.Nodes[last]
	if d, dense := n.Layer.(layer.Dense); n.Kind != "ensemble_head" && (!dense || !d.Linear() || d.Softcap != 0) {
		return -1
	}
	for _, j := range n.ParamIndices {
		tied := false
		for i := range last {
			tied = tied || slices.Contains(g.Nodes[i].ParamIndices, j)
		}
		if tied || g.Params[j].Factor == 0 {
			return -1
		}
	}
	return last
}

// LinearHead returns the number of inputs per record of the model's linear head, or 0 if it has none. The last layer is
// a linear head if it is linear, computes the only output, and has trained parameters that no other layer shares.
func (p *Plan) LinearHead() int {
	i := p.linearHead()
	if i < 0 {
		return 0
	}
	return p.g.Values[p.g.Nodes[i].In[0]].Size
}

// TrainsOnlyHead reports whether training changes nothing but the model's linear head (see LinearHead). The head's
// input for a record is then the same before and after training.
func (p *Plan) TrainsOnlyHead() bool {
	head := p.linearHead()
	if head < 0 {
		return false
	}
	for _, n := range p.g.Nodes[:head] {
		// A layer without parameters can learn too, if it keeps running statistics.
		if n.Factor > 0 && len(n.ParamIndices)+len(n.BufferIndices) > 0 {
			return false
		}
	}
	return true
}

// HeadInput returns the input that the model's final linear layer got in the last Predict, with the shape (rows,
// Plan.LinearHead). It returns nil if the model has no such layer.
func (e *Executor) HeadInput() []float32 {
	i := e.of.linearHead()
	if i < 0 {
		return nil
	}
	return e.run.Activation(e.of.g.Nodes[i].In[0], &e.run.Part.Batch)
}

// AtTemperature runs the callback with a temperature-scaled model in the trainer's executor: the model that would be
// saved, with its outputs divided by the temperature. To achieve that, it scales the parameters of the final linear
// layer in a temporary copy of the model. During the callback, ParamTensors returns that copy. The State does not
// change.
func (t *Trainer) AtTemperature(temperature float64, do func() error) error {
	i := t.plan.linearHead()
	if i < 0 || !(temperature > 0) {
		if i < 0 {
			return errors.New("nn: temperature scaling is not possible, because the model does not end in a trained dense layer")
		}
		return errors.New("nn: temperature scaling needs a positive temperature, but the given one is not above 0")
	}
	store, before := *t.model(), t.scaled
	store.Values = slices.Clone(store.Values)
	for _, j := range t.plan.g.Nodes[i].ParamIndices {
		store.Values[j] = slices.Clone(store.Values[j])
		for k := range store.Values[j] {
			store.Values[j][k] /= float32(temperature)
		}
	}
	t.scaled = &store
	defer func() { t.scaled = before }()
	return t.OnModel(do)
}
