package graph

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// A matrix product first packs its weights into a layout that suits the kernel. Weights that never change can be packed
// once instead of in every product, with the same result.
//
// The packed form is a second copy, so these constants limit its total number of elements. The first weights of the
// model are packed until the limit is reached. Inference has a higher limit, because it often multiplies only a few
// rows and so gains more.
const (
	maxPackedFrozen    = 1 << 26
	maxPackedInference = 1 << 27
)

// packed chooses the weight matrices to pack in advance for the matrix kernels. It considers only the parameters that
// the callback accepts, and their total number of elements stays within the given limit. It skips narrow matrices,
// which have their own kernels.
func (p Precision) packed(limit int, qualifies func(j int) bool) (chosen []int) {
	for j, prm := range p.Params {
		if prm.multiplied && !prm.Int8 && min(prm.Shape[0], prm.Shape[1]) >= 64 && prm.Size() <= limit && qualifies(j) {
			chosen, limit = append(chosen, j), limit-prm.Size()
		}
	}
	return chosen
}

// packedFrozen returns the parameters that a trainer packs in advance: the frozen float32 matrices that came from
// Plan.StartFrom.
func (p Precision) packedFrozen() []int {
	return p.packed(maxPackedFrozen, func(j int) bool { return p.Params[j].Shared && p.Start[p.Params[j].FullName].BF16 == nil })
}

// PackFrozen packs frozen weights into the layout that the matrix kernels read. It must be called after every change of
// their values.
func (s *Store) PackFrozen(eng *tensor.Engine) { s.pack(eng, s.Plan.Precision().packedFrozen()) }

// PackAll implements nn.Parameters.Pack. It packs the float32 weights into the layout that the matrix kernels read, for
// faster inference.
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
