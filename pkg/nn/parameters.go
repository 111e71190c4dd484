package nn

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// store holds the parameters and buffers of a model. Layers refer to them by index.
type store struct {
	plan    *graphPlan
	values  [][]float32 // per Plan.params; nil if bf16 has the parameter
	bf16    [][]uint16  // per Plan.params: those that are stored as bfloat16
	buffers [][]float32 // per Plan.buffers

	// The memory behind both, if a trainer allocated it. Trained parameters come first; shared
	// ones are not in it.
	flat, flatBuffers []float32
}

// newStore returns a store of the tensors of a model file, without copying them.
func newStore(plan *graphPlan, tensors []Tensor) (*store, error) {
	found, err := matchTensors(plan.Tensors(), tensors)
	if err != nil {
		return nil, err
	}
	s := emptyParameters(plan)
	for j, p := range plan.params {
		s.set(j, p.readable(found[p.name]))
	}
	for j, b := range plan.buffers {
		s.buffers[j] = found[b.name].Widen().F32
	}
	return s, nil
}

// initialStore returns a store of the values with which training starts, for inference.
func initialStore(eng *tensor.Engine, plan *graphPlan) (*store, error) {
	if plan.outline {
		return nil, errOutline
	}
	s, mem := emptyParameters(plan), new(tensor.Arena)
	for j, p := range plan.params {
		if t, given := plan.start[p.name]; given {
			s.set(j, p.readable(t))
		} else {
			s.values[j] = mem.Float32(p.Size())
			plan.initParam(eng, j, s.values[j])
		}
	}
	s.sliceBuffers(mem.Float32(plan.bufferSize))
	s.initBuffers(eng)
	return s, nil
}

func emptyParameters(plan *graphPlan) *store {
	n := len(plan.params)
	return &store{plan: plan, values: make([][]float32, n), bf16: make([][]uint16, n), buffers: make([][]float32, len(plan.buffers))}
}

// allocateParameters returns a store of zeros, except for the shared parameters.
func allocateParameters(plan *graphPlan, mem *tensor.Arena) *store {
	s := emptyParameters(plan)
	s.sliceParams(mem.Float32(plan.size - plan.shared))
	s.sliceBuffers(mem.Float32(plan.bufferSize))
	s.share(plan.start)
	return s
}

// variant returns a store with trained parameters of its own and the given buffers. It shares
// the frozen parameters of s.
func (s *store) variant(mem *tensor.Arena, buffers []float32) *store {
	v := emptyParameters(s.plan)
	v.sliceParams(mem.Float32(s.plan.trained))
	v.sliceBuffers(buffers)
	v.useFrozen(s)
	return v
}

// sliceParams divides memory among the parameters that lie within it.
func (s *store) sliceParams(flat []float32) {
	s.flat = flat
	for j, p := range s.plan.params {
		if p.offset < len(flat) {
			s.values[j] = flat[p.offset:][:p.Size()]
		}
	}
}

func (s *store) sliceBuffers(flat []float32) {
	s.flatBuffers = flat
	for j, b := range s.plan.buffers {
		s.buffers[j] = flat[b.offset:][:shapes.Size(b.Shape)]
	}
}

// set makes the store read parameter j from t.
func (s *store) set(j int, t Tensor) { s.values[j], s.bf16[j] = t.F32, t.BF16 }

// tensor returns a view of parameter j, with a prefix before its name.
func (s *store) tensor(prefix string, j int) Tensor {
	p := &s.plan.params[j]
	return Tensor{Name: prefix + p.name, Shape: slices.Clone(p.Shape), F32: s.values[j], BF16: s.bf16[j]}
}

// useFrozen makes the store read the frozen parameters of base.
func (s *store) useFrozen(base *store) {
	for j, p := range s.plan.params {
		if p.factor == 0 {
			s.values[j], s.bf16[j] = base.values[j], base.bf16[j]
		}
	}
}

// share gives the shared parameters the values of the named tensors. Their memory is never written:
// the store reads the plan's tensor if that has these values, and otherwise a new float32 copy.
func (s *store) share(from map[string]Tensor) {
	for j, p := range s.plan.params {
		given, ok := from[p.name]
		if !p.shared || !ok {
			continue
		}
		t := s.plan.start[p.name]
		if !sameNumbers(t, given) {
			t = Tensor{F32: make([]float32, p.Size())}
			copyTensor(given, t.F32, 0)
		}
		s.set(j, t)
	}
}

// copyFrom copies the trained parameters and the buffers of another store of the same trainer.
func (s *store) copyFrom(from *store) {
	copy(s.flat[:s.plan.trained], from.flat)
	copy(s.flatBuffers, from.flatBuffers)
}

// init sets the initial values. They come from the tensors of Plan.StartFrom; the others
// depend only on the seed and the parameter's place in the model.
func (s *store) init(eng *tensor.Engine) {
	for j, p := range s.plan.params {
		if !p.shared {
			s.plan.initParam(eng, j, s.values[j])
		}
	}
	s.share(s.plan.start)
	s.initBuffers(eng)
}

func (s *store) initBuffers(eng *tensor.Engine) {
	for j, b := range s.plan.buffers {
		eng.Fill(s.buffers[j], b.Value)
		copyTensor(s.plan.start[b.name], s.buffers[j], 0)
	}
}

// initParam writes the initial value of parameter j to dst.
func (p *graphPlan) initParam(eng *tensor.Engine, j int, dst []float32) {
	prm := &p.params[j]
	if t, given := p.start[prm.name]; given {
		copyTensor(t, dst, 0)
	} else {
		fillInit(prm.Init, eng, dst, prm.Shape, philox.New(p.spec.Seed, philox.Init+philox.Purpose(j), 0, 0, 0))
	}
}

// load copies tensors into views with the same names and shapes, or changes nothing. Views of the
// shared parameters are not written; the store reads those from other memory afterwards.
func (s *store) load(to, from []Tensor) error {
	found, err := matchTensors(to, from)
	if err != nil {
		return err
	}
	shared := map[*float32]bool{}
	for j, p := range s.plan.params {
		if p.shared && len(s.values[j]) > 0 {
			shared[&s.values[j][0]] = true
		}
	}
	// Averaged and best parameters use the frozen ones too, which come first and must win.
	for _, w := range slices.Backward(to) {
		if len(w.F32) > 0 && !shared[&w.F32[0]] {
			copyTensor(found[w.Name], w.F32, 0)
		}
		copy(w.I32, found[w.Name].I32)
	}
	s.share(found)
	return nil
}

// Tensors is that of nn.Parameters.
func (s *store) Tensors() []Tensor { return s.named("", true) }

// named returns Tensors with a prefix before their names, with or without the frozen parameters.
func (s *store) named(prefix string, frozen bool) (all []Tensor) {
	s.plan.eachTensor(func(j int) {
		if frozen || s.plan.params[j].factor > 0 {
			all = append(all, s.tensor(prefix, j))
		}
	}, func(j int) {
		b := &s.plan.buffers[j]
		all = append(all, Tensor{Name: prefix + b.name, Shape: slices.Clone(b.Shape), F32: s.buffers[j]})
	})
	return all
}
