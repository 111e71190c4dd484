package nn

import (
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
)

// ErrNoRecords means that an evaluation has no result, because none of its records had a nonzero weight in the loss.
var ErrNoRecords = errors.New("no records to evaluate: every record has the weight 0 in the loss")

// Evaluator computes the loss and the metrics of a dataset with an Executor. Call Add for every
// batch, sum Stats over the ranks, and call Result.
type Evaluator struct {
	exec *Executor
	sums graph.Accumulator
	// out is the buffer that Stats returns. It holds Layout.Totals float64 totals for each lane (a slice of the batch).
	// Each float64 is encoded as two int32s.
	out []int32
	sum func(words []int32) error // sums its argument over all ranks; nil if there is only one rank
	// decisions holds the decision thresholds of the first output. It may be nil.
	decisions *metric.Decisions
}

// NewEvaluator returns an Evaluator that uses e and has seen no records yet.
func NewEvaluator(e *Executor) *Evaluator {
	e.run.SharePrefix()
	return &Evaluator{exec: e, sums: graph.NewAccumulator(e.run.Plan), out: make([]int32, e.run.Plan.Spec.Lanes*2*e.run.Plan.Layout.Totals)}
}

// Reset discards the accumulated results, to start a new evaluation.
func (v *Evaluator) Reset() { v.sums.Clear() }

// Add runs the network on a batch, and adds the loss and the metrics to the totals of each lane (a fixed slice of the
// data). The batches of one lane must be added in order.
//
// The result does not depend on how a lane is cut into batches, or on which rank computes it. The contrastive loss is
// an exception, because it compares all records of a global batch. With that loss, all ranks must add the same number
// of batches.
func (v *Evaluator) Add(b *Batch) error {
	if err := v.exec.run.Check(b); err != nil {
		return err
	}
	v.sums.Count(b)

	// Training may share the executor, and must not see the thresholds.
	v.exec.run.Decisions = v.decisions
	defer func() { v.exec.run.Decisions = nil }()
	return v.exec.run.Run(b, &v.sums, false)
}

// Stats returns the totals of the lanes that this rank has evaluated, encoded as int32s. Before calling Result, the
// caller must sum this slice over all ranks, in place.
func (v *Evaluator) Stats() []int32 {
	graph.PutFloats(v.out, v.sums.LaneTotals)
	return v.out
}

// Result returns the mean loss and the metrics over all lanes, in the order of Plan.MetricNames.
// The slice belongs to the evaluator.
func (v *Evaluator) Result() (loss float64, metrics []float64, err error) {
	a, l := &v.sums, &v.exec.run.Plan.Layout
	a.Combine(v.out, 2*l.Totals)
	if a.Empty() {
		if loss, ok := v.exec.run.Plan.Heads[0].Objective.(objective.OfBatch); ok && loss.Sizes() != nil {
			return 0, nil, fmt.Errorf("there are too few records to evaluate, because the loss works only on batches of %v records; "+
				"evaluate on at least global_batch records", loss.Sizes())
		}
		return 0, nil, ErrNoRecords
	}
	for i, slot := range l.Ranking {
		count := func(lane int) int { return int(graph.GetFloat(v.out[lane*2*l.Totals:], l.Metric[slot.Metric])) }
		if err := a.Rankings[i].Exchange(count, v.sum); err != nil {
			return 0, nil, err
		}
	}
	loss, metrics = a.Results()
	return loss, metrics, nil
}

// Decide applies decision thresholds to the first output in all following batches. They affect the metrics and the
// confusion matrix, but not the loss. nil restores the default, which is the most likely class or a probability of 0.5.
func (v *Evaluator) Decide(d *metric.Decisions) { v.decisions = d }

// CountClasses returns a confusion matrix, to which all following batches add their predictions. The matrix belongs to
// the caller. CountClasses returns nil unless the model's first output predicts one class for each target, out of at
// most 1000 classes.
func (v *Evaluator) CountClasses() *Confusion {
	p := v.exec.run.Plan
	h := &p.Heads[0]
	out, classes := &p.Values[h.Value], h.Truth.Classes
	rows := out.MaxRows() * h.Objective.Rows()
	if h.Truth.Kind != TargetClass || classes > graph.MaxConfused || rows != h.Truth.Size() {
		return nil
	}
	if cols := out.Size / rows; cols != classes && (cols != 1 || classes != 2) {
		return nil
	}
	v.sums.Confusion = &Confusion{Classes: classes, Weights: make([]float64, classes*classes)}
	return v.sums.Confusion
}
