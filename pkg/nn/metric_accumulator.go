package nn

import (
	"math"
	"slices"
)

// accumulator sums losses and metrics lane by lane. The tally of a lane consists of
//
//	tally[0]        records
//	tally[1+2n]     weighted sum of loss n: that of a network or, if the job lists outputs, of an output
//	tally[2+2n]     weighted number of terms in that loss
//	tally[numbers…] weight and weighted sum of each number of the recipe
//	tally[metric…]  sums of the metrics, one metric after the other
type accumulator struct {
	plan      *Plan
	tallies   []float64 // (V, layout.tally); those of other ranks are 0
	rankings  []ranking // per layout.ranking
	confusion *Confusion
	total     []float64 // the tally of all lanes, after combine
	metrics   []float64
}

func newAccumulator(p *Plan) accumulator {
	a := accumulator{plan: p, tallies: make([]float64, p.spec.Lanes*p.layout.tally), total: make([]float64, p.layout.tally),
		metrics: make([]float64, len(p.metrics)+len(p.recipe.Numbers))}
	for range p.layout.ranking {
		a.rankings = append(a.rankings, ranking{lanes: make([][]uint64, p.spec.Lanes)})
	}
	return a
}

func (a *accumulator) clear() {
	clear(a.tallies)
	for i := range a.rankings {
		a.rankings[i].clear()
	}
}

// lane returns the tally of a lane.
func (a *accumulator) lane(lane int) []float64 { return a.tallies[lane*len(a.total):][:len(a.total)] }

// count adds the records of a batch.
func (a *accumulator) count(b *Batch) {
	for i, lane := range b.Lanes {
		a.lane(lane)[0] += float64(b.Rows[i+1] - b.Rows[i])
	}
}

// addMetrics adds rows from to to, exclusive, of an output to the metrics of a lane.
func (a *accumulator) addMetrics(lane, head int, m *metricPass, from, to int, train bool) {
	p := a.plan
	for j, metric := range p.metrics {
		if metric.head == head {
			metric.add(a.lane(lane)[p.layout.metric[j]:][:metric.sums()], m, from, to)
		}
	}
	for i, j := range p.layout.ranking {
		if p.metrics[j].head != head {
			continue
		}
		limit := math.MaxInt
		if train {
			limit = rankedInTraining
		}
		a.rankings[i].add(lane, limit, m, from, to)
	}
	if a.confusion != nil && head == 0 {
		a.confusion.add(m, from, to)
	}
}

// combine adds the tallies of all lanes in the order of the lanes. stride is the distance
// between the words of two lanes.
func (a *accumulator) combine(words []int32, stride int) {
	clear(a.total)
	for lane := range a.plan.spec.Lanes {
		for i := range a.total {
			a.total[i] += getFloat(words[lane*stride:], i)
		}
	}
}

// takeRanked sets the rankings to the records in the words of all lanes of a step.
func (a *accumulator) takeRanked(words func(lane int) []int32) {
	for i := range a.rankings {
		r := &a.rankings[i]
		r.all = r.all[:0]
		for lane := range r.lanes {
			r.take(words(lane)[2*rankedInTraining*i:][:2*rankedInTraining])
		}
	}
}

// terms returns the combined number of terms in loss n.
func (a *accumulator) terms(n int) float64 { return a.total[2+2*n] }

// empty reports whether the combined tally lacks the terms for a loss. Of several outputs, one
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

// results turns the combined tally into the mean loss and the metrics. The slice belongs
// to the accumulator.
func (a *accumulator) results() (loss float64, metrics []float64) {
	p := a.plan
	for n := range p.losses() {
		if mean := a.total[1+2*n] / a.terms(n); !p.multiOutput() {
			loss += mean
		} else if a.terms(n) > 0 {
			loss += float64(p.heads[n].weight * mean)
		}
	}
	for j, m := range p.metrics {
		switch i := slices.Index(p.layout.ranking, j); {
		case i >= 0:
			a.metrics[j] = a.rankings[i].area()
		case m.metric == metric(outputLoss{}):
			a.metrics[j] = a.total[1+2*m.head] / a.terms(m.head)
		default:
			a.metrics[j] = m.value(a.total[p.layout.metric[j]:][:m.sums()])
		}
	}
	for j := range p.recipe.Numbers {
		sums := a.total[p.layout.numbers+2*j:]
		a.metrics[len(p.metrics)+j] = sums[1] / sums[0]
	}
	return loss, a.metrics
}

// outputLoss reports the loss of one of several outputs, whose sums the tally already has.
type outputLoss struct{}

func (outputLoss) sums() int                            { return 0 }
func (outputLoss) add([]float64, *metricPass, int, int) {}
func (outputLoss) value([]float64) float64              { return 0 }
