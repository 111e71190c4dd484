package nn

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
)

// accumulator sums losses and metrics lane by lane. The totals of a lane consist of
//
//	totals[0]        records
//	totals[1+2n]     weighted sum of loss n: that of a network or, if the job lists outputs, of an output
//	totals[2+2n]     weighted number of terms in that loss
//	totals[numbers…] weight and weighted sum of each number of the recipe
//	totals[metric…]  statistics of the metrics; those of r2, which are not sums, come last
type accumulator struct {
	plan       *graphPlan
	laneTotals []float64 // (V, layout.totals); those of other ranks are 0
	rankings   []ranking // per layout.ranking
	confusion  *Confusion
	total      []float64 // the totals of all lanes, after combine
	decoded    []float64 // the totals of one lane, in combine
	metrics    []float64
}

func newAccumulator(p *graphPlan) accumulator {
	a := accumulator{plan: p, laneTotals: make([]float64, p.spec.Lanes*p.layout.totals), total: make([]float64, p.layout.totals),
		decoded: make([]float64, p.layout.totals), metrics: make([]float64, len(p.metrics)+len(p.recipe.Numbers))}
	for range p.layout.ranking {
		a.rankings = append(a.rankings, ranking{lanes: make([]metric.Ranking, p.spec.Lanes)})
	}
	return a
}

func (a *accumulator) clear() {
	clear(a.laneTotals)
	for i := range a.rankings {
		a.rankings[i].clear()
	}
}

// lane returns the totals of a lane.
func (a *accumulator) lane(lane int) []float64 {
	return a.laneTotals[lane*len(a.total):][:len(a.total)]
}

// count adds the records of a batch.
func (a *accumulator) count(b *Batch) {
	for i, lane := range b.Lanes {
		a.lane(lane)[0] += float64(b.Rows[i+1] - b.Rows[i])
	}
}

// addMetrics adds rows from to to, exclusive, of an output to the metrics of a lane.
func (a *accumulator) addMetrics(lane, head int, b *metric.Batch, from, to int, train bool) {
	p := a.plan
	for j, m := range p.metrics {
		if m.head == head {
			m.Add(a.lane(lane)[p.layout.metric[j]:][:m.Size()], b, from, to)
		}
	}
	for i, r := range p.layout.ranking {
		if p.metrics[r.metric].head != head {
			continue
		}
		limit := math.MaxInt
		if train {
			limit = r.samples
		}
		a.rankings[i].lanes[lane].Add(b, from, to, limit)
	}
	if a.confusion != nil && head == 0 {
		addConfusion(a.confusion, b, from, to)
	}
}

// merge adds the totals of other records to totals.
func (p *graphPlan) merge(totals, other []float64) {
	for i, v := range other[:p.layout.sums] {
		totals[i] += v
	}
	for j, m := range p.metrics {
		if r2, ok := m.Metric.(metric.R2); ok {
			r2.Merge(totals[p.layout.metric[j]:], other[p.layout.metric[j]:])
		}
	}
}

// combine adds the totals of all lanes in the order of the lanes. stride is the distance
// between the words of two lanes.
func (a *accumulator) combine(words []int32, stride int) {
	clear(a.total)
	for lane := range a.plan.spec.Lanes {
		getFloats(a.decoded, words[lane*stride:])
		a.plan.merge(a.total, a.decoded)
	}
}

// takeRanked sets the rankings to the samples of all lanes. words returns the samples of a lane
// in one or more steps, laid out as the words from layout.ranked on.
func (a *accumulator) takeRanked(words func(lane int) []int32) {
	l := &a.plan.layout
	for i, slot := range l.ranking {
		r := &a.rankings[i]
		r.all = r.all[:0]
		for lane := range r.lanes {
			for w := words(lane); len(w) > 0; w = w[l.words-l.ranked:] {
				r.all.Take(w[slot.offset:][:2*slot.samples])
			}
		}
	}
}

// terms returns the combined number of terms in loss n.
func (a *accumulator) terms(n int) float64 { return a.total[2+2*n] }

// empty reports whether the combined totals lack the terms for a loss. Of several outputs, one
// with terms is enough.
func (a *accumulator) empty() bool {
	lacking := 0
	for n := range a.plan.losses() {
		if a.terms(n) == 0 {
			lacking++
		}
	}
	return lacking == a.plan.losses() || lacking > 0 && !a.plan.multiOutput()
}

// results turns the combined totals into the mean loss and the metrics. The slice belongs
// to the accumulator.
func (a *accumulator) results() (loss float64, metrics []float64) {
	return a.plan.results(a.metrics, a.total, func(i int) float64 { return a.rankings[i].all.AUC() }), a.metrics
}

// results computes the metrics from totals and returns their mean loss. auc returns the value of
// entry i of layout.ranking.
func (p *graphPlan) results(metrics, totals []float64, auc func(i int) float64) (loss float64) {
	meanLoss := func(n int) float64 { return totals[1+2*n] / totals[2+2*n] }
	for n := range p.losses() {
		if !p.multiOutput() {
			loss += meanLoss(n)
		} else if totals[2+2*n] > 0 {
			loss += float64(p.heads[n].weight * meanLoss(n))
		}
	}
	for j, m := range p.metrics {
		switch m.Metric.(type) {
		case rocAUC:
			metrics[j] = auc(slices.IndexFunc(p.layout.ranking, func(r rankingSlot) bool { return r.metric == j }))
		case outputLoss:
			metrics[j] = meanLoss(m.head)
		default:
			metrics[j] = m.Value(totals[p.layout.metric[j]:][:m.Size()])
		}
	}
	for j := range p.recipe.Numbers {
		sums := totals[p.layout.numbers+2*j:]
		metrics[len(p.metrics)+j] = sums[1] / sums[0]
	}
	return loss
}

// outputLoss reports the loss of one of several outputs, whose sums the totals already have.
type outputLoss struct{}

func (outputLoss) Size() int                              { return 0 }
func (outputLoss) Add([]float64, *metric.Batch, int, int) {}
func (outputLoss) Value([]float64) float64                { return math.NaN() }
