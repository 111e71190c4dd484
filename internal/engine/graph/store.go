package graph

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Store holds the parameters and buffers of a model. Layers refer to them by index.
type Store struct {
	Plan    *Plan
	Values  [][]float32 // per parameter: its float32 values; nil if it is stored as bfloat16
	BF16    [][]uint16  // per parameter: its bfloat16 values, or nil
	Buffers [][]float32 // indexed like Plan.Buffers

	// Int8 holds the quantized form of each parameter that is stored in int8. Layers read it instead of the values.
	// Quantize computes it.
	Int8 []*tensor.Int8Matrix
	// Outliers holds, for each parameter, the weights of the input channels that int8 products compute in float32.
	// Stores that are derived with Variant share this slice.
	Outliers []tensor.Outliers
	initial  []quantized // initial caches, for each parameter, the int8 form of its initial weights (Plan.Start).
	streams  []Stream    // streams holds, for each parameter whose values stay in a file, the reader of those values.

	// Packed holds, for some parameters, a copy of the values in the layout that the forward matrix product reads. The
	// other entries are nil. For the int8 filters of a convolution by taps, this copy is the quantized form.
	Packed []*tensor.Packed

	// ZeroAdapters means that the matrix B of every LoRA adapter is known to be zero.
	ZeroAdapters bool

	// Flat and FlatBuffers are the arrays behind Values and Buffers, if a trainer has allocated the store. In Flat, the
	// trained parameters come first. Frozen parameters that are shared with the plan are not part of it.
	Flat, FlatBuffers []float32
}

// NewStore returns a store that uses the tensors of a model file, without copying them.
func NewStore(plan *Plan, tensors []Tensor) (*Store, error) {
	found, err := MatchTensors(plan.Tensors(), slices.DeleteFunc(slices.Clone(tensors), isOutlierTensor))
	if err != nil {
		return nil, err
	}
	channels, err := plan.Precision().ReadChannels(tensors)
	if err != nil {
		return nil, err
	}
	if err := plan.loadStreams(found); err != nil {
		return nil, err
	}

	s := emptyParameters(plan)
	s.SetChannels(channels)
	for j, p := range plan.Params {
		s.set(j, p.readable(found[p.FullName]))
	}
	for j, b := range plan.Buffers {
		s.Buffers[j] = found[b.FullName].Widen().F32
	}
	return s, nil
}

// For returns a store that shares the tensors of s, but belongs to the given plan. That plan must be newly built, with
// the same layers but different inputs. The method modifies the plan, so that it stores the same parameters in int8 as
// s does.
func (s *Store) For(plan *Plan) (*Store, error) {
	for j := range min(len(plan.Params), len(s.Int8)) {
		plan.Params[j].Int8 = s.Plan.Params[j].Int8
	}
	other, err := NewStore(plan, s.Tensors())
	if err == nil {
		copy(other.Int8, s.Int8)
		copy(other.Outliers, s.Outliers)
		copy(other.Packed, s.Packed)
		other.ZeroAdapters = s.ZeroAdapters
	}
	return other, err
}

// InitialStore returns a store with the parameters that training would start from, for use in inference.
func InitialStore(eng *tensor.Engine, plan *Plan) (*Store, error) {
	if plan.IsOutline {
		return nil, ErrOutline
	}
	s, mem := emptyParameters(plan), new(tensor.Arena)
	for j, p := range plan.Params {
		if t, given := plan.Start[p.FullName]; given {
			s.set(j, p.readable(t))
		} else {
			s.Values[j] = mem.Float32(p.Size())
			plan.InitParam(eng, j, s.Values[j])
		}
	}
	s.sliceBuffers(mem.Float32(plan.BufferSize))
	s.initBuffers(eng)
	return s, s.QuantizeConcurrently(eng)
}

func emptyParameters(plan *Plan) *Store {
	n := len(plan.Params)
	return &Store{Plan: plan, Values: make([][]float32, n), BF16: make([][]uint16, n), Buffers: make([][]float32, len(plan.Buffers)),
		Int8: make([]*tensor.Int8Matrix, n), Outliers: make([]tensor.Outliers, n), initial: make([]quantized, n), streams: make([]Stream, n),
		Packed: make([]*tensor.Packed, n)}
}

// AllocateParameters allocates a zeroed store for a trainer. Frozen parameters that were given to Plan.StartFrom are
// not allocated, but refer to the plan's tensors.
func AllocateParameters(plan *Plan, mem *tensor.Arena) *Store {
	s := emptyParameters(plan)
	s.sliceParams(plan.AllocateFlat(mem, plan.stored()))
	machine.Interleave(s.Flat)
	s.sliceBuffers(mem.Float32(plan.BufferSize))
	s.share(plan.Start)
	return s
}

// Variant returns a second set of parameters for the same model, such as their moving average. It has its own trained
// parameters, and uses the given buffers. It shares the frozen parameters and the outlier channels of s.
func (s *Store) Variant(mem *tensor.Arena, buffers []float32) *Store {
	v := emptyParameters(s.Plan)
	v.sliceParams(s.Plan.AllocateFlat(mem, s.Plan.Order))
	v.sliceBuffers(buffers)
	v.Outliers = s.Outliers
	v.UseFrozen(s)
	return v
}

// sliceParams makes the values of each parameter a view of its part of the given flat array. It skips the parameters
// whose offset lies beyond the end of that array.
func (s *Store) sliceParams(flat []float32) {
	s.Flat = flat
	for j, p := range s.Plan.Params {
		if p.Offset < len(flat) {
			s.Values[j] = flat[p.Offset:][:p.Size()]
		}
	}
}

func (s *Store) sliceBuffers(flat []float32) {
	s.FlatBuffers = flat
	for j, b := range s.Plan.Buffers {
		s.Buffers[j] = flat[b.offset:][:shapes.Size(b.Shape)]
	}
}

// set makes the store read parameter j from t.
func (s *Store) set(j int, t Tensor) { s.Values[j], s.BF16[j], s.streams[j] = t.F32, t.BF16, t.Stream }

// Tensor returns a view of parameter j, with prefix prepended to its name.
func (s *Store) Tensor(prefix string, j int) Tensor {
	p := &s.Plan.Params[j]
	return Tensor{Name: prefix + p.FullName, Shape: slices.Clone(p.Shape), F32: s.Values[j], BF16: s.BF16[j], Stream: s.streams[j]}
}

// UseFrozen makes the store share the frozen parameters of another store.
func (s *Store) UseFrozen(base *Store) {
	for j, p := range s.Plan.Params {
		if p.Factor == 0 {
			s.Values[j], s.BF16[j], s.Int8[j], s.streams[j] = base.Values[j], base.BF16[j], base.Int8[j], base.streams[j]
			s.Packed[j] = base.Packed[j]
		}
	}
}

// share loads new values for the frozen parameters whose tensors are shared with the plan. Those tensors are never
// written. If a parameter's new values equal the plan's tensor, the store refers to that tensor. Otherwise it makes a
// private float32 copy of the new values.
func (s *Store) share(from map[string]Tensor) {
	for j, p := range s.Plan.Params {
		given, ok := from[p.FullName]
		if !p.Shared || !ok {
			continue
		}
		t := s.Plan.Start[p.FullName]
		if !sameNumbers(t, given) {
			t = Tensor{F32: make([]float32, p.Size())}
			CopyTensor(given, t.F32, 0)
		}
		s.set(j, t)
	}
}

// CopyFrom copies the trained parameters and the buffers of another store of the same trainer.
func (s *Store) CopyFrom(from *Store) {
	copy(s.Flat[:s.Plan.Trained], from.Flat)
	copy(s.FlatBuffers, from.FlatBuffers)
}

// Init sets all parameters and buffers to their initial values. Those that were given to Plan.StartFrom get those
// values. The others depend only on the seed and on their position in the model.
func (s *Store) Init(eng *tensor.Engine) {
	for j, p := range s.Plan.Params {
		if !p.Shared {
			s.Plan.InitParam(eng, j, s.Values[j])
		}
	}
	s.share(s.Plan.Start)
	s.initBuffers(eng)
}

func (s *Store) initBuffers(eng *tensor.Engine) {
	for j, b := range s.Plan.Buffers {
		eng.Fill(s.Buffers[j], b.Value)
		CopyTensor(s.Plan.Start[b.FullName], s.Buffers[j], 0)
	}
}

// InitParam writes the initial value of parameter j to dst.
func (p *Plan) InitParam(eng *tensor.Engine, j int, dst []float32) {
	prm := &p.Params[j]
	if t, given := p.Start[prm.FullName]; given {
		CopyTensor(t, dst, 0)
	} else {
		layer.FillInit(prm.Init, eng, dst, prm.Shape, philox.New(p.Spec.Seed, philox.Init+philox.Purpose(j), 0, 0, 0))
	}
}

// Load copies a set of source tensors (from) into views of the store (to), which must have the same names and shapes.
// If it returns an error, it has changed nothing.
//
// Frozen parameters that are shared with the plan are never overwritten. If their values change, the store switches to
// a private copy instead.
func (s *Store) Load(to, from []Tensor) error {
	found, err := MatchTensors(to, from)
	if err != nil {
		return err
	}
	for _, w := range to {
		if f := found[w.Name]; f.Stream != w.Stream {
			if found[w.Name], err = f.Load(); err != nil {
				return err
			}
		}
	}
	shared := map[*float32]bool{}
	for j, p := range s.Plan.Params {
		if p.Shared && len(s.Values[j]) > 0 {
			shared[&s.Values[j][0]] = true
		}
	}
	// The averaged and the best parameters share their frozen tensors with the model. Copy in reverse order, so that
	// the model's own tensors, which come first, are written last.
	for _, w := range slices.Backward(to) {
		if len(w.F32) > 0 && !shared[&w.F32[0]] {
			CopyTensor(found[w.Name], w.F32, 0)
		}
		copy(w.I32, found[w.Name].I32)
	}
	s.share(found)
	return nil
}

// Tensors returns views of all tensors that a model file contains, followed by a copy of the OutlierTensor if there is
// one.
func (s *Store) Tensors() []Tensor { return append(s.Named("", true), s.OutlierTensors()...) }

// Named returns views of the parameters and buffers, with prefix prepended to their names. Frozen parameters are
// included only if frozen is set.
func (s *Store) Named(prefix string, frozen bool) (all []Tensor) {
	s.Plan.eachTensor(func(j int) {
		if frozen || s.Plan.Params[j].Factor > 0 {
			all = append(all, s.Tensor(prefix, j))
		}
	}, func(j int) {
		b := &s.Plan.Buffers[j]
		all = append(all, Tensor{Name: prefix + b.FullName, Shape: slices.Clone(b.Shape), F32: s.Buffers[j]})
	})
	return all
}
