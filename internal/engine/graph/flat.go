package graph

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// AllocateFlat allocates a zeroed array that holds the elements of the given parameters, one parameter after another.
// The array begins at the offset from a cache line that aligns the most data with cache lines.
//
// The bias of the last layer comes first in such arrays. Without the offset, a bias of an odd size would misalign all
// other layers. Their kernels would read and write across cache lines, and would not prefetch the last line of a row.
func (p *Plan) AllocateFlat(mem *tensor.Arena, params []int) []float32 {
	const line = 16
	var aligned [line]int
	size := 0
	for _, j := range params {
		aligned[(line-size%line)%line] += p.Params[j].Size()
		size += p.Params[j].Size()
	}

	skew := slices.Index(aligned[:], slices.Max(aligned[:]))
	return mem.Float32(skew + size)[skew:]
}

// stored returns the parameters that a trainer's flat parameter array holds, in the order of that array.
func (p *Plan) stored() (params []int) {
	for j := range p.Params {
		if p.Params[j].Offset < p.Size-p.shared {
			params = append(params, j)
		}
	}
	slices.SortFunc(params, func(a, b int) int { return p.Params[a].Offset - p.Params[b].Offset })
	return params
}
