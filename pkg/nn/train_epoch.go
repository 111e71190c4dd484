package nn

import (
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
)

// epochStats holds the statistics of the steps of an epoch. It is the same on all ranks.
type epochStats struct {
	total      []float64           // like accumulator.total
	histograms []*metric.Histogram // per layout.ranking
}

// epochName is the name of the tensor that holds epochStats in a checkpoint. A checkpoint from the
// start of an epoch has none.
const epochName = "epoch.statistics"

func newEpochStats(p *graphPlan) *epochStats {
	e := &epochStats{total: make([]float64, p.layout.totals)}
	for range p.layout.ranking {
		e.histograms = append(e.histograms, metric.NewHistogram())
	}
	return e
}

func (e *epochStats) reset() {
	clear(e.total)
	for _, h := range e.histograms {
		h.Reset()
	}
}

// add adds the combined statistics of a step.
func (e *epochStats) add(step *accumulator) {
	step.plan.merge(e.total, step.total)
	for i, h := range e.histograms {
		h.Add(step.rankings[i].all)
	}
}

// tensors returns a copy of the statistics for a checkpoint.
func (e *epochStats) tensors() []Tensor {
	if e.total[0] == 0 {
		return nil
	}
	words := make([]int32, 2*len(e.total))
	putFloats(words, e.total)
	for _, h := range e.histograms {
		words = h.Encode(words)
	}
	return []Tensor{{Name: epochName, Shape: []int{len(words)}, I32: words}}
}

// decode reads the words of tensors.
func (e *epochStats) decode(words []int32) (err error) {
	wrongSize := errors.New("nn: tensor " + epochName + " does not fit the metrics of the job")
	if len(words) < 2*len(e.total) {
		return wrongSize
	}
	getFloats(e.total, words)
	words = words[2*len(e.total):]
	for _, h := range e.histograms {
		if words, err = h.Decode(words); err != nil {
			return fmt.Errorf("nn: tensor %s: %w", epochName, err)
		}
	}
	if len(words) > 0 {
		return wrongSize
	}
	return nil
}
