package graph

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// Weights that never change are packed once for the forward product, instead of in every product. No bit
// changes. The packed form is a second copy, so the first weights get it, up to these numbers of elements.
// Inference gains more, because it often multiplies few rows.
const (
	maxPackedFrozen    = 1 << 26
	maxPackedInference = 1 << 27
)

// packed returns the parameters that are packed, of those that qualify. Narrow matrices have kernels
// of their own.
func (p Precision) packed(limit int, qualifies func(j int) bool) (chosen []int) {
	for j, prm := range p.Params {
		if prm.multiplied && !prm.Int8 && min(prm.Shape[0], prm.Shape[1]) >= 64 && prm.Size() <= limit && qualifies(j) {
			chosen, limit = append(chosen, j), limit-prm.Size()
		}
	}
	return chosen
}

// packedFrozen returns the parameters that a trainer packs: shared ones in float32.
func (p Precision) packedFrozen() []int {
	return p.packed(maxPackedFrozen, func(j int) bool { return p.Params[j].Shared && p.Start[p.Params[j].FullName].BF16 == nil })
}

// PackFrozen packs weights that training does not change. It must follow every change of their values.
func (s *Store) PackFrozen(eng *tensor.Engine) { s.pack(eng, s.Plan.Precision().packedFrozen()) }

// PackAll is Pack of nn.Parameters.
func (s *Store) PackAll(eng *tensor.Engine) {
	s.pack(eng, s.Plan.Precision().packed(maxPackedInference, func(j int) bool { return s.Values[j] != nil }))
}

func (s *Store) pack(eng *tensor.Engine, params []int) {
	for _, j := range params {
		if s.Packed[j] == nil {
			s.Packed[j] = new(tensor.Packed)
		}
		shape := s.Plan.Params[j].Shape
		eng.Pack(s.Packed[j], s.Values[j], tensor.Gemm{N: shape[0], K: shape[1], TransB: true})
	}
}
