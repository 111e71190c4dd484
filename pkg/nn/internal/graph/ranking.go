package graph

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

// ranking holds the samples of one roc_auc.
type ranking struct {
	Lanes []metric.Ranking // of the local lanes, since clear
	All   metric.Ranking   // of all lanes
	words []int32          // of an exchange
}

func (r *ranking) clear() {
	for i := range r.Lanes {
		r.Lanes[i] = r.Lanes[i][:0]
	}
}

// Exchange completes all with the samples of the other ranks. count returns how many a lane
// has on its rank, and sum adds words over the ranks; it is nil if there is one.
func (r *ranking) Exchange(count func(lane int) int, sum func(words []int32) error) error {
	total := 0
	for lane := range r.Lanes {
		total += count(lane)
	}
	r.words = slices.Grow(r.words[:0], 2*total)[:2*total]
	clear(r.words)
	at, local := 0, 0
	for lane, samples := range r.Lanes {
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
	r.All = r.All[:0]
	r.All.Take(r.words)
	return nil
}
