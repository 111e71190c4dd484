package graph

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/objective"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
)

// Accumulator sums losses and metrics lane by lane. The totals of a lane consist of
//
//	totals[0]        records
//	totals[1+2n]     weighted sum of loss n: that of a network or, if the job lists outputs, of an output
//	totals[2+2n]     weighted number of terms in that loss
//	totals[numbers…] weight and weighted sum of each number of the recipe
//	totals[metric…]  statistics of the metrics; those of r2, which are not sums, come last
type Accumulator struct {
	Plan       *Plan
	LaneTotals []float64 // (V, Layout.Totals); those of other ranks are 0
	Rankings   []ranking // per Layout.Ranking
	Confusion  *Confusion
	Total      []float64 // the totals of all lanes, after Combine
	decoded    []float64 // the totals of one lane, in combine
	Metrics    []float64
}

// NewAccumulator returns sums of zero.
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

// Lane returns the totals of a lane.
func (a *Accumulator) Lane(lane int) []float64 {
	return a.LaneTotals[lane*len(a.Total):][:len(a.Total)]
}

// Count adds the records of a batch.
func (a *Accumulator) Count(b *record.Batch) {
	for i, lane := range b.Lanes {
		a.Lane(lane)[0] += float64(b.Rows[i+1] - b.Rows[i])
	}
}

// AddMetrics adds rows from to to, exclusive, of an output to the metrics of a lane.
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
		a.Rankings[i].Lanes[lane].Add(b, from, to, limit)
	}
	if a.Confusion != nil && head == 0 {
		addConfusion(a.Confusion, b, from, to)
	}
}

// Merge adds the totals of other records to totals.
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

// Combine adds the totals of all lanes in the order of the lanes. stride is the distance
// between the words of two lanes.
func (a *Accumulator) Combine(words []int32, stride int) {
	clear(a.Total)
	for lane := range a.Plan.Spec.Lanes {
		GetFloats(a.decoded, words[lane*stride:])
		a.Plan.Merge(a.Total, a.decoded)
	}
}

// TakeRanked sets the rankings to the samples of all lanes. words returns the samples of a lane
// in one or more steps, laid out as the words from Layout.Ranked on.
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

// Terms returns the combined number of terms in loss n.
func (a *Accumulator) Terms(n int) float64 { return a.Total[2+2*n] }

// Empty reports whether the combined totals lack the terms for a loss. Of several outputs, one
// with terms is enough.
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
	return a.Plan.Results(a.Metrics, a.Total, func(i int) float64 { return a.Rankings[i].All.AUC() }), a.Metrics
}

// Results computes the metrics from totals and returns their mean loss. auc returns the value of
// entry i of Layout.Ranking.
func (p *Plan) Results(metrics, totals []float64, auc func(i int) float64) (loss float64) {
	meanLoss := func(n int) float64 {
		if sum := totals[1+2*n]; sum != 0 && totals[2+2*n] == 0 && p.HasRawLoss() { // as its gradient, it is not divided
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
		case objective.ROCAUC:
			metrics[j] = auc(slices.IndexFunc(p.Layout.Ranking, func(r rankingSlot) bool { return r.Metric == j }))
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

// outputLoss reports the loss of one of several outputs, whose sums the totals already have.
type outputLoss struct{}

func (outputLoss) Size() int                              { return 0 }
func (outputLoss) Add([]float64, *metric.Batch, int, int) {}
func (outputLoss) Value([]float64) float64                { return math.NaN() }
