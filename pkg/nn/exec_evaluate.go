package nn

import (
	"errors"
)

// ErrNoRecords means that no record of an evaluation had a weight in the loss.
var ErrNoRecords = errors.New("no records to evaluate: all have weight 0 in the loss")

// Evaluator computes the loss and the metrics of a dataset with an Executor. Call Add for every
// batch, sum Stats over the ranks, and call Result.
type Evaluator struct {
	exec *Executor
	sums accumulator
	out  []int32                   // (V, layout.totals), float64s
	sum  func(words []int32) error // over the ranks; nil if there is one
}

// NewEvaluator starts an evaluation.
func NewEvaluator(e *Executor) *Evaluator {
	return &Evaluator{exec: e, sums: newAccumulator(e.run.plan), out: make([]int32, e.run.plan.spec.Lanes*2*e.run.plan.layout.totals)}
}

// Reset starts another evaluation.
func (v *Evaluator) Reset() { v.sums.clear() }

// Add applies the network to a batch and adds its loss and metrics to those of the lanes. The
// batches of a lane must come in order. How a lane is cut into batches, and which rank computes
// it, does not matter, except that the contrastive loss compares the records of a global batch:
// all ranks then add the same number of batches.
func (v *Evaluator) Add(b *Batch) error {
	if err := v.exec.run.check(b); err != nil {
		return err
	}
	v.sums.count(b)
	return v.exec.run.run(b, &v.sums, false)
}

// Stats returns the words of the local lanes. Result needs their sum over the ranks, in the
// same slice.
func (v *Evaluator) Stats() []int32 {
	putFloats(v.out, v.sums.laneTotals)
	return v.out
}

// Result returns the mean loss and the metrics over all lanes, in the order of Plan.MetricNames.
// The slice belongs to the evaluator.
func (v *Evaluator) Result() (loss float64, metrics []float64, err error) {
	a, l := &v.sums, &v.exec.run.plan.layout
	if a.combine(v.out, 2*l.totals); a.empty() {
		return 0, nil, ErrNoRecords
	}
	for i, slot := range l.ranking {
		count := func(lane int) int { return int(getFloat(v.out[lane*2*l.totals:], l.metric[slot.metric])) }
		if err := a.rankings[i].exchange(count, v.sum); err != nil {
			return 0, nil, err
		}
	}
	loss, metrics = a.results()
	return loss, metrics, nil
}

// CountClasses makes the following batches add to the Confusion that it returns, which belongs to
// the caller. It returns nil if the first output does not predict one of at most 1000 classes for
// each target.
func (v *Evaluator) CountClasses() *Confusion {
	p := v.exec.run.plan
	h := &p.heads[0]
	out, classes := &p.values[h.output], h.target.Classes
	rows := out.maxRows() * h.loss.Rows()
	if h.target.Kind != TargetClass || classes > maxConfused || rows != h.target.Size() {
		return nil
	}
	if cols := out.size / rows; cols != classes && (cols != 1 || classes != 2) {
		return nil
	}
	v.sums.confusion = &Confusion{Classes: classes, Weights: make([]float64, classes*classes)}
	return v.sums.confusion
}
