package nn

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
)

// migrate converts a training state of edition 4 or earlier to the current format. (The edition is the version of the
// numerics.) It does not modify the caller's tensors. Tensors that it does not recognize are passed on, so that
// SetState reports them.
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
	// In old states the moving average has no running statistics of its own, so start from those of the trained
	// parameters.
	for _, b := range t.plan.g.Buffers {
		if i := find(b.FullName); i >= 0 && find("mean."+b.FullName) < 0 {
			from = append(slices.Clip(from), Tensor{Name: "mean." + b.FullName, Shape: from[i].Shape, F32: from[i].F32})
		}
	}
	return from
}

// expandSlots converts the optimizer state of an old checkpoint with local steps to the current tensors. The old format
// was a single tensor. It held all state except the second moments, followed by the squared row and column factors of
// the second moments. expandSlots returns nil if stored does not have the expected size.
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
		// The first and second moments were rounded independently, so their ratio may be too large. A round trip
		// through the normalized form clips it.
		moments := p.Rule(part.Param).Moments()
		moments.Normalize(slots[part.Param])
		moments.Denormalize(slots[part.Param])
	}
	return all
}
