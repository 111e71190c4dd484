package nn

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
)

// migrate converts a state of edition 4 or earlier. It does not change the caller's tensors, and
// leaves what it does not recognize for SetState to report.
func (t *Trainer) migrate(from []Tensor) []Tensor {
	find := func(name string) int { return slices.IndexFunc(from, func(f Tensor) bool { return f.Name == name }) }
	if i := find("outer.optimizer"); i >= 0 && t.replicas != nil {
		if slots := expandSlots(t.plan.g, from[i].F32); slots != nil {
			from = slices.Concat(from[:i], slots, from[i+1:])
		}
	}
	if t.calibration == nil {
		return from
	}
	for _, b := range t.plan.g.Buffers { // the moving average had no running statistics of its own
		if i := find(b.FullName); i >= 0 && find("mean."+b.FullName) < 0 {
			from = append(slices.Clip(from), Tensor{Name: "mean." + b.FullName, Shape: from[i].Shape, F32: from[i].F32})
		}
	}
	return from
}

// expandSlots returns the optimizer's slots from the single tensor in which jobs with local steps
// stored them: all but the second moments, then the squares of the factors of those. It returns nil
// if the tensor has another size.
func expandSlots(p *graph.Plan, stored []float32) (all []Tensor) {
	others, size := p.Rounds().StateParts(false, false)
	seconds, rest := p.Rounds().StateParts(true, true)
	if len(stored) != size+rest {
		return nil
	}
	slots := make([][][]float32, len(p.Params))
	for _, j := range p.Order {
		for _, name := range p.Rule(j).Slots() {
			slot := p.Params[j].Tensor("optimizer."+name+".", make([]float32, p.Params[j].Size()))
			all, slots[j] = append(all, slot), append(slots[j], slot.F32)
		}
	}
	for _, part := range others {
		copy(slots[part.Param][part.Slot], stored[part.At:])
	}
	for _, part := range seconds {
		factors, slot := slices.Clone(stored[size+part.At:][:part.Factors.Size()]), slots[part.Param][part.Slot]
		for i, v := range factors {
			factors[i] = float32(math.Sqrt(float64(v)))
		}
		part.Factors.Expand(slot, factors)
		for i, root := range slot {
			slot[i] = root * root
		}
		// The moments were rounded independently. This clips their ratio.
		moments := p.Rule(part.Param).Moments()
		moments.Normalize(slots[part.Param])
		moments.Denormalize(slots[part.Param])
	}
	return all
}
