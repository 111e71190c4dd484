package nn

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
)

// layout says where the numbers of one lane are in Stats: first the totals of an accumulator, as
// float64s of two words each, then the largest |gradient| of every parameter, then the words of
// the layers, then the records that are ranked.
type layout struct {
	totals  int
	sums    int // the leading entries of the totals that are combined by addition
	numbers int
	metric  []int // index of each metric's first sum
	ranking []rankingSlot
	layer   []int // index of each node's first word
	ranked  int   // index of the first ranked record
	words   int
}

// rankingSlot is the place of the samples of a roc_auc in the words of a lane.
type rankingSlot struct {
	metric  int // of Plan.metrics
	offset  int // from layout.ranked
	samples int // of two words each
}

func (p *graphPlan) newLayout() layout {
	l := layout{numbers: 1 + 2*p.losses()}
	l.totals = l.numbers + 2*len(p.recipe.Numbers)
	l.metric = make([]int, len(p.metrics))
	for _, merged := range []bool{false, true} {
		l.sums = l.totals
		for j, m := range p.metrics {
			if _, r2 := m.Metric.(metric.R2); r2 == merged {
				l.metric[j] = l.totals
				l.totals += m.Size()
			}
		}
	}
	l.words = 2*l.totals + len(p.params)
	for _, n := range p.nodes {
		l.layer = append(l.layer, l.words)
		if n.factor > 0 { // a frozen layer commits nothing
			l.words += n.Words * p.nets[n.net].passes() * p.parameterSets()
		}
	}
	l.ranked = l.words
	for j, m := range p.metrics {
		if _, ok := m.Metric.(rocAUC); ok {
			slot := rankingSlot{metric: j, offset: l.words - l.ranked, samples: p.laneSamples(&p.heads[m.head])}
			l.ranking = append(l.ranking, slot)
			l.words += 2 * slot.samples
		}
	}
	return l
}

// calibrates reports whether a network with a moving average trains a layer with running statistics.
func (p *graphPlan) calibrates() bool {
	return slices.ContainsFunc(p.nodes, func(n planNode) bool {
		_, ok := n.Layer.(Committer)
		return ok && n.factor > 0 && p.nets[n.net].training.ema > 0
	})
}

// parameterSets returns the number of parameter sets that have running statistics.
func (p *graphPlan) parameterSets() int {
	if p.calibrates() {
		return 2
	}
	return 1
}

func finite[T float32 | float64](v T) bool {
	return !math.IsNaN(float64(v)) && !math.IsInf(float64(v), 0)
}

func allFinite[T float32 | float64](values []T) bool {
	return !slices.ContainsFunc(values, func(v T) bool { return !finite(v) })
}

// putFloat stores a float64 as pair i of words, the low word first.
func putFloat(words []int32, i int, v float64) {
	b := math.Float64bits(v)
	words[2*i], words[2*i+1] = int32(uint32(b)), int32(uint32(b>>32))
}

func putFloats(words []int32, x []float64) {
	for i, v := range x {
		putFloat(words, i, v)
	}
}

func getFloats(x []float64, words []int32) {
	for i := range x {
		x[i] = getFloat(words, i)
	}
}

func getFloat(words []int32, i int) float64 {
	return math.Float64frombits(uint64(uint32(words[2*i])) | uint64(uint32(words[2*i+1]))<<32)
}
