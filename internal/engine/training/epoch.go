package training

import (
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
)

// EpochStats accumulates the losses and metrics of all steps of an epoch. It is identical on all ranks.
type EpochStats struct {
	Total     []float64        // Total holds the epoch's sums of losses and metrics, in the same layout as Accumulator.Total.
	Summaries []metric.Summary // one for each ranked metric, in the order of Layout.Ranking
}

// EpochName is the name under which checkpoints store the EpochStats. A checkpoint from the start of an epoch does not
// have this tensor.
const EpochName = "epoch.statistics"

// NewEpochStats returns empty statistics for the metrics of a plan.
func NewEpochStats(p *graph.Plan) *EpochStats {
	e := &EpochStats{Total: make([]float64, p.Layout.Totals)}
	for _, slot := range p.Layout.Ranking {
		e.Summaries = append(e.Summaries, slot.Ranker.NewSummary())
	}
	return e
}

// Reset clears the statistics for a new epoch.
func (e *EpochStats) Reset() {
	clear(e.Total)
	for _, s := range e.Summaries {
		s.Reset()
	}
}

// Add adds the statistics of a step, which must already be combined over all lanes.
func (e *EpochStats) Add(step *graph.Accumulator) {
	step.Plan.Merge(e.Total, step.Total)
	for i, s := range e.Summaries {
		s.Add(step.Rankings[i].All)
	}
}

// Tensors returns a copy of the statistics for a checkpoint.
func (e *EpochStats) Tensors() []graph.Tensor {
	if e.Total[0] == 0 {
		return nil
	}
	words := make([]int32, 2*len(e.Total))
	graph.PutFloats(words, e.Total)
	for _, s := range e.Summaries {
		words = s.Encode(words)
	}
	return []graph.Tensor{{Name: EpochName, Shape: []int{len(words)}, I32: words}}
}

// Decode restores the statistics from the contents of the tensor that Tensors returned.
func (e *EpochStats) Decode(words []int32) (err error) {
	wrongSize := errors.New("nn: the checkpoint is damaged or belongs to another job: its saved metrics (tensor " + EpochName +
		") do not match the metrics of this job")
	if len(words) < 2*len(e.Total) {
		return wrongSize
	}
	graph.GetFloats(e.Total, words)
	words = words[2*len(e.Total):]
	for _, s := range e.Summaries {
		if words, err = s.Decode(words); err != nil {
			return fmt.Errorf("nn: tensor %s: %w", EpochName, err)
		}
	}
	if len(words) > 0 {
		return wrongSize
	}
	return nil
}
