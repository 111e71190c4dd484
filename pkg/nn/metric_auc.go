package nn

import (
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
)

// These bound the samples of one lane that a training step exchanges for roc_auc.
const (
	defaultLaneRecords = 64 // if Spec.GlobalBatch is 0
	maxLaneSamples     = 1 << 16
)

// laneSamples returns how many samples of an output a lane may have in a training step.
func (p *graphPlan) laneSamples(h *planHead) int {
	return min(min(p.laneRecords(), maxLaneSamples)*h.target.Size(), maxLaneSamples)
}

// ranking holds the samples of one roc_auc.
type ranking struct {
	lanes []metric.Ranking // of the local lanes, since clear
	all   metric.Ranking   // of all lanes
	words []int32          // of an exchange
}

func (r *ranking) clear() {
	for i := range r.lanes {
		r.lanes[i] = r.lanes[i][:0]
	}
}

// exchange completes all with the samples of the other ranks. count returns how many a lane
// has on its rank, and sum adds words over the ranks; it is nil if there is one.
func (r *ranking) exchange(count func(lane int) int, sum func(words []int32) error) error {
	total := 0
	for lane := range r.lanes {
		total += count(lane)
	}
	r.words = slices.Grow(r.words[:0], 2*total)[:2*total]
	clear(r.words)
	at, local := 0, 0
	for lane, samples := range r.lanes {
		samples.Put(r.words[at:])
		local += len(samples)
		at += 2 * count(lane)
	}
	if sum != nil {
		if err := sum(r.words); err != nil {
			return err
		}
	} else if local < total {
		return errors.New("nn: roc_auc compares the records of all ranks, which exchange them as ShareWith says; call that first")
	}
	r.all = r.all[:0]
	r.all.Take(r.words)
	return nil
}
