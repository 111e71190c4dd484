package graph

import (
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// ErrOutline is returned for an attempt to train or run a plan whose weights have not been loaded.
var ErrOutline = errors.New("nn: the plan's starting weights have not been loaded; use prepare.New, Job.WithWeights or Plan.StartFrom")

// Tensors lists the names and shapes of the tensors in a model file of this network, without their data.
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

// eachTensor visits the tensors of a model file in the order of the model. It calls ofParam with the index of each
// parameter, and ofBuffer with the index of each buffer.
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

// StartFrom implements nn.Plan.StartFrom. It returns a copy of the plan whose training starts from the given tensors.
func (p *Plan) StartFrom(tensors []Tensor) (*Plan, error) {
	return p.startFrom(tensors, true)
}

// Outline implements nn.Plan.Outline. It is like StartFrom, but accepts tensors without data.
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
		// Ignore the outlier channels of an earlier training, because a new training chooses its own.
		case isOutlierTensor(t):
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

// loadStreams reads the data of file-backed tensors into memory. It skips the int8 parameters, whose original values
// can stay in their files.
func (p *Plan) loadStreams(tensors map[string]Tensor) (err error) {
	stays := map[string]bool{}
	for _, prm := range p.Params {
		stays[prm.FullName] = p.Precision().OnlyInt8(&prm)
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

// shareFrozen marks the frozen parameters that have an initial tensor as Shared, so that trainers read that tensor
// instead of copying it. It moves their offsets behind those of all other parameters.
func (p *Plan) shareFrozen() {
	p.Params, p.shared = slices.Clone(p.Params), 0
	offset := p.Trained
	for j := range p.Params {
		prm := &p.Params[j]
		t, given := p.Start[prm.FullName]
		prm.Shared = given && prm.Factor == 0
		switch {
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

// readable converts t to float32, unless all layers that use the parameter can read bfloat16.
func (p *Param) readable(t Tensor) Tensor {
	if p.bf16 {
		return t
	}
	return t.Widen()
}
