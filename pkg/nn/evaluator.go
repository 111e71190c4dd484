package nn

import (
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/objective"
)

// ErrNoRecords means that no record of an evaluation had a weight in the loss.
var ErrNoRecords = errors.New("no records to evaluate: all have weight 0 in the loss")

// Evaluator computes the loss and the metrics of a dataset with an Executor. Call Add for every
// batch, sum Stats over the ranks, and call Result.
type Evaluator struct {
	exec *Executor
	sums graph.Accumulator
	out  []int32                   // (V, Layout.Totals), float64s
	sum  func(words []int32) error // over the ranks; nil if there is one
}

// NewEvaluator starts an evaluation.
func NewEvaluator(e *Executor) *Evaluator {
	return &Evaluator{exec: e, sums: graph.NewAccumulator(e.run.Plan), out: make([]int32, e.run.Plan.Spec.Lanes*2*e.run.Plan.Layout.Totals)}
}

// Reset starts another evaluation.
func (v *Evaluator) Reset() { v.sums.Clear() }

// Add applies the network to a batch and adds its loss and metrics to those of the lanes. The
// batches of a lane must come in order. How a lane is cut into batches, and which rank computes
// it, does not matter, except that the contrastive loss compares the records of a global batch:
// all ranks then add the same number of batches.
func (v *Evaluator) Add(b *Batch) error {
	if err := v.exec.run.Check(b); err != nil {
		return err
	}
	v.sums.Count(b)
	return v.exec.run.Run(b, &v.sums, false)
}

// Stats returns the words of the local lanes. Result needs their sum over the ranks, in the
// same slice.
func (v *Evaluator) Stats() []int32 {
	graph.PutFloats(v.out, v.sums.LaneTotals)
	return v.out
}

// Result returns the mean loss and the metrics over all lanes, in the order of Plan.MetricNames.
// The slice belongs to the evaluator.
func (v *Evaluator) Result() (loss float64, metrics []float64, err error) {
	a, l := &v.sums, &v.exec.run.Plan.Layout
	if a.Combine(v.out, 2*l.Totals); a.Empty() {
		if loss, ok := v.exec.run.Plan.Heads[0].Objective.(objective.OfBatch); ok && loss.Sizes() != nil {
			return 0, nil, fmt.Errorf("the loss is defined only for batches of %v records, and the evaluation has no such batch; give it at least global_batch records", loss.Sizes())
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

// CountClasses makes the following batches add to the Confusion that it returns, which belongs to
// the caller. It returns nil if the first output does not predict one of at most 1000 classes for
// each target.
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
