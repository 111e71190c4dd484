package graph

import (
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// ErrOutline means that a plan without its weights was asked to compute.
var ErrOutline = errors.New("nn: the plan is an outline, whose weights are not loaded; use prepare.New, Job.WithWeights or Plan.StartFrom")

// Tensors is that of nn.Plan.
func (p *Plan) Tensors() []Tensor {
	var all []Tensor
	p.eachTensor(func(j int) {
		all = append(all, Tensor{Name: p.Params[j].FullName, Shape: slices.Clone(p.Params[j].Shape)})
	},
		func(j int) {
			all = append(all, Tensor{Name: p.Buffers[j].FullName, Shape: slices.Clone(p.Buffers[j].Shape)})
		})
	return all
}

// eachTensor calls one of the functions for every tensor of a model file, in the order of
// the model.
func (p *Plan) eachTensor(ofParam, ofBuffer func(index int)) {
	i, j := 0, 0
	for n := range p.Nodes {
		for ; i < len(p.Params) && p.Params[i].Node == n; i++ {
			ofParam(i)
		}
		for ; j < len(p.Buffers) && p.Buffers[j].node == n; j++ {
			ofBuffer(j)
		}
	}
}

// StartFrom is that of nn.Plan.
func (p *Plan) StartFrom(tensors []Tensor) (*Plan, error) {
	return p.startFrom(tensors, true)
}

// Outline is that of nn.Plan.
func (p *Plan) Outline(tensors []Tensor) (*Plan, error) { return p.startFrom(tensors, false) }

func (p *Plan) startFrom(tensors []Tensor, elements bool) (*Plan, error) {
	shapeOf := map[string][]int{}
	for _, t := range append(p.OptimizerTensors(), p.Tensors()...) {
		shapeOf[t.Name] = t.Shape
	}
	start := make(map[string]Tensor, len(tensors))
	for _, t := range tensors {
		want, ok := shapeOf[t.Name]
		switch {
		case isOutlierTensor(t): // a new training chooses its own channels
			continue
		case !ok:
			return nil, fmt.Errorf("nn: tensor %q does not belong to this network", t.Name)
		case !slices.Equal(t.Shape, want) || t.I32 != nil || elements && !holds(t, shapes.Size(want)):
			return nil, fmt.Errorf("nn: tensor %q has shape %s; the network needs %s", t.Name, shapes.String(t.Shape), shapes.String(want))
		case start[t.Name].Name != "":
			return nil, fmt.Errorf("nn: tensor %q is given twice", t.Name)
		}
		start[t.Name] = t
	}
	if err := p.loadStreams(start); err != nil {
		return nil, err
	}
	out := *p
	out.Start, out.IsOutline = start, !elements
	if err := out.takeOptimizerStart(); err != nil {
		return nil, err
	}
	out.shareFrozen()
	return &out, nil
}

// loadStreams reads the tensors into memory that cannot stay in their files: all but those of int8 parameters.
func (p *Plan) loadStreams(tensors map[string]Tensor) (err error) {
	stays := map[string]bool{}
	for _, prm := range p.Params {
		stays[prm.FullName] = prm.Int8
	}
	for name, t := range tensors {
		if !stays[name] {
			if tensors[name], err = t.Load(); err != nil {
				return err
			}
		}
	}
	return nil
}

// shareFrozen marks the frozen parameters that have an initial tensor, and places them after all others.
func (p *Plan) shareFrozen() {
	p.Params, p.shared = slices.Clone(p.Params), 0
	offset := p.Trained
	for j := range p.Params {
		prm := &p.Params[j]
		t, given := p.Start[prm.FullName]
		switch prm.Shared = given && prm.Factor == 0; {
		case prm.Shared:
			p.Start[prm.FullName] = prm.readable(t)
			p.shared += prm.Size()
			prm.Offset = p.Size - p.shared
		case prm.Factor == 0:
			prm.Offset = offset
			offset += prm.Size()
		}
	}
}

// readable returns t in a type that all layers which use the parameter can read.
func (p *Param) readable(t Tensor) Tensor {
	if p.bf16 {
		return t
	}
	return t.Widen()
}
