package graph

import (
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/metric"
)

// These constants limit the number of samples that each lane contributes to a ranked metric in a training step.
const (
	defaultLaneRecords = 64 // the assumed number of records per lane if Spec.GlobalBatch is 0
	maxLaneSamples     = 1 << 16
)

// ranking holds the scores and labels from which one ranked metric, such as roc_auc, is computed.
type ranking struct {
	// Lanes holds, for each lane (a slice of the batch), the scores and labels that this rank has collected since the
	// last reset.
	Lanes []metric.Ranking
	All   metric.Ranking // All holds the scores and labels of all lanes together.
	words []int32        // the buffer for the exchange between ranks

	scratch metric.Ranking // temporary memory for computing the metric
}

func (r *ranking) clear() {
	for i := range r.Lanes {
		r.Lanes[i] = r.Lanes[i][:0]
	}
}

// Exchange gathers the scores and labels of all ranks into r.All. The first callback returns the number of samples that
// a lane (a slice of the batch) has, on whichever rank computed it. The second is an all-reduce, and is nil if there is
// only one rank.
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
		return errors.New("nn: a metric such as roc_auc needs the predictions of all workers, but this worker has only its own; call " +
			"ShareWith before computing it")
	}
	r.All = r.All[:0]
	r.All.Take(r.words)
	return nil
}
