package graph

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
)

// Accumulator sums losses and metrics separately for each lane (a fixed slice of the batch). The lanes are later
// combined in a fixed order, so the result does not depend on which worker computed which lane. The totals of a lane
// are laid out as follows:
//
//	totals[0]        the number of records
//	totals[1+2n]     the weighted sum of loss n, which belongs to a network or to one of several outputs
//	totals[2+2n]     the weighted number of terms in that loss
//	totals[numbers…] the total weight and the weighted sum of each metric that the recipe reports
//	totals[metric…]  the statistics of the job's metrics; r2 comes last, because its statistics are not sums
type Accumulator struct {
	Plan *Plan
	// LaneTotals has one row of Layout.Totals sums for each lane (a slice of the batch). The rows of lanes that other
	// ranks compute are zero.
	LaneTotals []float64
	Rankings   []ranking // the samples of each ranked metric, in the order of Layout.Ranking
	Confusion  *Confusion
	// Total holds the sums of the losses and metrics over the whole batch. Combine computes it from the sums of each
	// lane.
	Total   []float64
	decoded []float64 // scratch memory in which Combine decodes one lane
	Metrics []float64
}

// NewAccumulator returns an empty Accumulator for the losses and metrics of a plan.
func NewAccumulator(p *Plan) Accumulator {
	a := Accumulator{Plan: p, LaneTotals: make([]float64, p.Spec.Lanes*p.Layout.Totals), Total: make([]float64, p.Layout.Totals),
		decoded: make([]float64, p.Layout.Totals), Metrics: make([]float64, len(p.Metrics)+len(p.Recipe.Numbers))}
	for range p.Layout.Ranking {
		a.Rankings = append(a.Rankings, ranking{Lanes: make([]metric.Ranking, p.Spec.Lanes)})
	}
	return a
}

// Clear sets the sums to zero.
func (a *Accumulator) Clear() {
	clear(a.LaneTotals)
	for i := range a.Rankings {
		a.Rankings[i].clear()
	}
}

// Lane returns the loss and metric totals of one lane (a slice of the batch).
func (a *Accumulator) Lane(lane int) []float64 {
	return a.LaneTotals[lane*len(a.Total):][:len(a.Total)]
}

// Count adds the number of records in each lane of b to that lane's totals.
func (a *Accumulator) Count(b *record.Batch) {
	for i, lane := range b.Lanes {
		a.Lane(lane)[0] += float64(b.Rows[i+1] - b.Rows[i])
	}
}

// AddMetrics adds the rows [from, to) of b to the metric statistics of a lane. head is the index of the model output
// that b comes from. In training, only a limited number of rows is kept for a ranked metric.
func (a *Accumulator) AddMetrics(lane, head int, b *metric.Batch, from, to int, train bool) {
	p := a.Plan
	for j, m := range p.Metrics {
		if m.head == head {
			m.Add(a.Lane(lane)[p.Layout.Metric[j]:][:m.Size()], b, from, to)
		}
	}
	for i, r := range p.Layout.Ranking {
		if p.Metrics[r.Metric].head != head {
			continue
		}
		limit := math.MaxInt
		if train {
			limit = r.samples
		}
		a.Rankings[i].Lanes[lane].Add(r.Ranker, b, from, to, limit)
	}
	if a.Confusion != nil && head == 0 {
		addConfusion(a.Confusion, b, from, to)
	}
}

// Merge adds one set of loss and metric statistics (the second argument) to another (the first). Most statistics are
// plain sums, but those of r2 have their own rule for merging.
func (p *Plan) Merge(totals, other []float64) {
	for i, v := range other[:p.Layout.Sums] {
		totals[i] += v
	}
	for j, m := range p.Metrics {
		if r2, ok := m.Metric.(metric.R2); ok {
			r2.Merge(totals[p.Layout.Metric[j]:], other[p.Layout.Metric[j]:])
		}
	}
}

// Combine computes a.Total, the losses and metrics of the whole batch, from the encoded totals of its lanes (slices).
// The totals of consecutive lanes begin stride int32s apart. Combine adds them in the order of the lanes, so every rank
// gets a bit-identical result.
func (a *Accumulator) Combine(words []int32, stride int) {
	clear(a.Total)
	for lane := range a.Plan.Spec.Lanes {
		GetFloats(a.decoded, words[lane*stride:])
		a.Plan.Merge(a.Total, a.decoded)
	}
}

// TakeRanked collects the samples of the ranked metrics from all lanes (slices of the batch). The callback returns the
// encoded samples of one lane, for one or more consecutive steps. The samples of each step are laid out like the part
// of a lane's statistics that begins at Layout.Ranked.
func (a *Accumulator) TakeRanked(words func(lane int) []int32) {
	l := &a.Plan.Layout
	for i, slot := range l.Ranking {
		r := &a.Rankings[i]
		r.All = r.All[:0]
		for lane := range r.Lanes {
			for w := words(lane); len(w) > 0; w = w[l.Words-l.Ranked:] {
				r.All.Take(w[slot.Offset:][:2*slot.samples])
			}
		}
	}
}

// Terms returns the weighted number of terms in the n-th loss over the whole batch, which is the divisor for the mean
// loss. Combine must have been called.
func (a *Accumulator) Terms(n int) float64 { return a.Total[2+2*n] }

// Empty reports whether the loss is undefined because it has no terms in any lane. For a model with several outputs,
// that is so only if none of the outputs has terms.
func (a *Accumulator) Empty() bool {
	lacking := 0
	for n := range a.Plan.Losses() {
		if a.Terms(n) == 0 {
			lacking++
		}
	}
	return lacking == a.Plan.Losses() || lacking > 0 && !a.Plan.MultiOutput()
}

// Results turns the combined totals into the mean loss and the metrics. The slice belongs
// to the accumulator.
func (a *Accumulator) Results() (loss float64, metrics []float64) {
	ranked := func(i int) float64 {
		return a.Plan.Layout.Ranking[i].Ranker.Of(a.Rankings[i].All, &a.Rankings[i].scratch)
	}
	return a.Plan.Results(a.Metrics, a.Total, ranked), a.Metrics
}

// Results computes the metrics from the accumulated totals, stores them in metrics, and returns the mean loss. A
// ranked metric, such as roc_auc, cannot be computed from the totals, so the callback must supply it. The callback's
// argument is the metric's index in Layout.Ranking.
func (p *Plan) Results(metrics, totals []float64, ranked func(i int) float64) (loss float64) {
	meanLoss := func(n int) float64 {
		// A custom loss is normalized by a sum of divisors, which may be 0. In that case, leave the loss unnormalized,
		// as its gradient is.
		if sum := totals[1+2*n]; sum != 0 && totals[2+2*n] == 0 && p.HasRawLoss() {
			return sum
		}
		return totals[1+2*n] / totals[2+2*n]
	}
	for n := range p.Losses() {
		if !p.MultiOutput() {
			loss += meanLoss(n)
		} else if totals[2+2*n] > 0 {
			loss += float64(p.Heads[n].Factor * meanLoss(n))
		}
	}
	for j, m := range p.Metrics {
		switch m.Metric.(type) {
		case metric.Ranked:
			metrics[j] = ranked(slices.IndexFunc(p.Layout.Ranking, func(r rankingSlot) bool { return r.Metric == j }))
		case outputLoss:
			metrics[j] = meanLoss(m.head)
		default:
			metrics[j] = m.Value(totals[p.Layout.Metric[j]:][:m.Size()])
		}
	}
	for j := range p.Recipe.Numbers {
		sums := totals[p.Layout.Numbers+2*j:]
		metrics[len(p.Metrics)+j] = sums[1] / sums[0]
	}
	return loss
}

// outputLoss is the metric that reports the loss of one of several outputs. It needs no statistics of its own, because
// the totals already contain that loss.
type outputLoss struct{}

func (outputLoss) Size() int                              { return 0 }
func (outputLoss) Add([]float64, *metric.Batch, int, int) {}
func (outputLoss) Value([]float64) float64                { return math.NaN() }
