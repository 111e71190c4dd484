package nn

import (
	"fmt"
	"slices"
)

// Tensors lists the names and shapes of the tensors in a model file of this network, in
// the order of the model. Their data are nil.
func (p *Plan) Tensors() []Tensor {
	var all []Tensor
	p.eachTensor(func(j int) { all = append(all, Tensor{Name: p.params[j].name, Shape: slices.Clone(p.params[j].Shape)}) },
		func(j int) {
			all = append(all, Tensor{Name: p.buffers[j].name, Shape: slices.Clone(p.buffers[j].Shape)})
		})
	return all
}

// eachTensor calls one of the functions for every tensor of a model file, in the order of
// the model.
func (p *Plan) eachTensor(ofParam, ofBuffer func(index int)) {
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

// StartFrom returns a plan whose trainers start with the given tensors; Init draws the
// others. Each must be one of Tensors and have its shape. Their data are not copied.
func (p *Plan) StartFrom(tensors []Tensor) (*Plan, error) {
	shapes := map[string][]int{}
	for _, t := range p.Tensors() {
		shapes[t.Name] = t.Shape
	}
	start := make(map[string][]float32, len(tensors))
	for _, t := range tensors {
		want, ok := shapes[t.Name]
		switch {
		case !ok:
			return nil, fmt.Errorf("nn: tensor %q does not belong to this network", t.Name)
		case !slices.Equal(t.Shape, want) || len(t.F32) != size(want):
			return nil, fmt.Errorf("nn: tensor %q has shape %s; the network needs %s", t.Name, shapeString(t.Shape), shapeString(want))
		case start[t.Name] != nil:
			return nil, fmt.Errorf("nn: tensor %q is given twice", t.Name)
		}
		start[t.Name] = t.F32
	}
	out := *p
	out.start = start
	return &out, nil
}
