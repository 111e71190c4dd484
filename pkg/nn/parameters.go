package nn

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Tensor is a named view of parameters or of other training state. Exactly one of its
// slices is set.
type Tensor struct {
	Name  string
	Shape []int
	F32   []float32
	I32   []int32
}

// Parameters stores the named tensors of a model: its parameters, and buffers such as running
// statistics. Layers refer to them by index, so several layers can use one tensor. Executors
// only read the store; any number of them may share it.
type Parameters struct {
	plan    *Plan
	values  [][]float32 // per Plan.params
	buffers [][]float32 // per Plan.buffers

	// The memory behind both, if a trainer allocated it. Trained parameters come first.
	flat, flatBuffers []float32
}

// NewParameters returns a store of the tensors of a model file, whose names and shapes must be
// exactly those of Plan.Tensors. Their data are not copied.
func NewParameters(plan *Plan, tensors []Tensor) (*Parameters, error) {
	found, err := matchTensors(plan.Tensors(), tensors)
	if err != nil {
		return nil, err
	}
	s := &Parameters{plan: plan}
	for _, p := range plan.params {
		s.values = append(s.values, found[p.name].F32)
	}
	for _, b := range plan.buffers {
		s.buffers = append(s.buffers, found[b.name].F32)
	}
	return s, nil
}

// InitialParameters returns a store of the values with which training starts.
func InitialParameters(eng *tensor.Engine, plan *Plan) *Parameters {
	s := allocateParameters(plan, new(tensor.Arena))
	s.init(eng)
	return s
}

// allocateParameters returns a store of zeros.
func allocateParameters(plan *Plan, mem *tensor.Arena) *Parameters {
	s := &Parameters{plan: plan, flat: mem.Float32(plan.size), flatBuffers: mem.Float32(plan.bufferSize)}
	s.slice(nil)
	return s
}

// variant returns a store with trained parameters of its own and the given buffers. It shares
// the frozen parameters of s.
func (s *Parameters) variant(mem *tensor.Arena, buffers []float32) *Parameters {
	v := &Parameters{plan: s.plan, flat: mem.Float32(s.plan.trained), flatBuffers: buffers}
	v.slice(s)
	return v
}

// slice divides the flat memory into tensors. Those beyond its end come from base.
func (s *Parameters) slice(base *Parameters) {
	for j, p := range s.plan.params {
		if p.offset < len(s.flat) {
			s.values = append(s.values, s.flat[p.offset:][:p.Size()])
		} else {
			s.values = append(s.values, base.values[j])
		}
	}
	for _, b := range s.plan.buffers {
		s.buffers = append(s.buffers, s.flatBuffers[b.offset:][:size(b.Shape)])
	}
}

// copyFrom copies the trained parameters and the buffers of another store of the same trainer.
func (s *Parameters) copyFrom(from *Parameters) {
	copy(s.flat[:s.plan.trained], from.flat)
	copy(s.flatBuffers, from.flatBuffers)
}

// init sets the initial values. They come from the tensors of Plan.StartFrom; the others
// depend only on the seed and the parameter's place in the model.
func (s *Parameters) init(eng *tensor.Engine) {
	for j := range s.plan.params {
		s.plan.initParam(eng, j, s.values[j])
	}
	for j, b := range s.plan.buffers {
		eng.Fill(s.buffers[j], b.Value)
		copy(s.buffers[j], s.plan.start[b.name])
	}
}

// initParam writes the initial value of parameter j to dst.
func (p *Plan) initParam(eng *tensor.Engine, j int, dst []float32) {
	if prm := &p.params[j]; p.start[prm.name] != nil {
		copy(dst, p.start[prm.name])
	} else {
		prm.Init.fill(eng, dst, prm.Shape, philox.New(p.spec.Seed, philox.Init+philox.Purpose(j), 0, 0, 0))
	}
}

// Plan returns the network that the tensors belong to.
func (s *Parameters) Plan() *Plan { return s.plan }

// Tensors returns views of the content of a model file: the parameters and buffers in the order
// of the model, named "0.weight" and so on.
func (s *Parameters) Tensors() []Tensor { return s.named("", true) }

// named returns Tensors with a prefix before their names, with or without the frozen parameters.
func (s *Parameters) named(prefix string, frozen bool) (all []Tensor) {
	s.plan.eachTensor(func(j int) {
		if p := &s.plan.params[j]; frozen || p.factor > 0 {
			all = append(all, Tensor{Name: prefix + p.name, Shape: slices.Clone(p.Shape), F32: s.values[j]})
		}
	}, func(j int) {
		b := &s.plan.buffers[j]
		all = append(all, Tensor{Name: prefix + b.name, Shape: slices.Clone(b.Shape), F32: s.buffers[j]})
	})
	return all
}

// matchTensors returns the tensors by name, if their names and shapes are exactly those of want.
func matchTensors(want, tensors []Tensor) (map[string]Tensor, error) {
	found, known := make(map[string]Tensor, len(tensors)), make(map[string]bool, len(want))
	for _, f := range tensors {
		found[f.Name] = f
	}
	for _, w := range want {
		f, ok := found[w.Name]
		switch {
		case !ok:
			return nil, fmt.Errorf("nn: tensor %q is missing", w.Name)
		case !slices.Equal(f.Shape, w.Shape) || len(f.I32) != len(w.I32) || len(f.F32)+len(f.I32) != size(w.Shape):
			return nil, fmt.Errorf("nn: tensor %q has shape %s; the network needs %s", w.Name, shapeString(f.Shape), shapeString(w.Shape))
		}
		known[w.Name] = true
	}
	for _, f := range tensors {
		if !known[f.Name] {
			return nil, fmt.Errorf("nn: tensor %q does not belong to this network", f.Name)
		}
	}
	return found, nil
}

// setTensors copies tensors into views with the same names and shapes, or changes nothing.
func setTensors(to, from []Tensor) error {
	found, err := matchTensors(to, from)
	if err != nil {
		return err
	}
	for _, w := range to {
		copy(w.F32, found[w.Name].F32)
		copy(w.I32, found[w.Name].I32)
	}
	return nil
}
