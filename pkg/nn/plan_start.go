package nn

import (
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
)

var errOutline = errors.New("nn: the plan is an outline, whose weights are not loaded; use prepare.New, Job.WithWeights or Plan.StartFrom")

// Tensors is that of nn.Plan.
func (p *graphPlan) Tensors() []Tensor {
	var all []Tensor
	p.eachTensor(func(j int) { all = append(all, Tensor{Name: p.params[j].name, Shape: slices.Clone(p.params[j].Shape)}) },
		func(j int) {
			all = append(all, Tensor{Name: p.buffers[j].name, Shape: slices.Clone(p.buffers[j].Shape)})
		})
	return all
}

// eachTensor calls one of the functions for every tensor of a model file, in the order of
// the model.
func (p *graphPlan) eachTensor(ofParam, ofBuffer func(index int)) {
	i, j := 0, 0
	for n := range p.nodes {
		for ; i < len(p.params) && p.params[i].node == n; i++ {
			ofParam(i)
		}
		for ; j < len(p.buffers) && p.buffers[j].node == n; j++ {
			ofBuffer(j)
		}
	}
}

// StartFrom is that of nn.Plan.
func (p *graphPlan) StartFrom(tensors []Tensor) (*graphPlan, error) {
	return p.startFrom(tensors, true)
}

// Outline is that of nn.Plan.
func (p *graphPlan) Outline(tensors []Tensor) (*graphPlan, error) { return p.startFrom(tensors, false) }

func (p *graphPlan) startFrom(tensors []Tensor, elements bool) (*graphPlan, error) {
	shapeOf := map[string][]int{}
	for _, t := range p.Tensors() {
		shapeOf[t.Name] = t.Shape
	}
	start := make(map[string]Tensor, len(tensors))
	for _, t := range tensors {
		want, ok := shapeOf[t.Name]
		switch {
		case !ok:
			return nil, fmt.Errorf("nn: tensor %q does not belong to this network", t.Name)
		case !slices.Equal(t.Shape, want) || t.I32 != nil || elements && !holds(t, shapes.Size(want)):
			return nil, fmt.Errorf("nn: tensor %q has shape %s; the network needs %s", t.Name, shapes.String(t.Shape), shapes.String(want))
		case start[t.Name].Name != "":
			return nil, fmt.Errorf("nn: tensor %q is given twice", t.Name)
		}
		start[t.Name] = t
	}
	out := *p
	out.start, out.outline = start, !elements
	out.shareFrozen()
	return &out, nil
}

// shareFrozen marks the frozen parameters that have an initial tensor, and places them after all others.
func (p *graphPlan) shareFrozen() {
	p.params, p.shared = slices.Clone(p.params), 0
	offset := p.trained
	for j := range p.params {
		prm := &p.params[j]
		t, given := p.start[prm.name]
		switch prm.shared = given && prm.factor == 0; {
		case prm.shared:
			p.start[prm.name] = prm.readable(t)
			p.shared += prm.Size()
			prm.offset = p.size - p.shared
		case prm.factor == 0:
			prm.offset = offset
			offset += prm.Size()
		}
	}
}

// readable returns t in a type that all layers which use the parameter can read.
func (p *planParam) readable(t Tensor) Tensor {
	if p.bf16 {
		return t
	}
	return t.Widen()
}
