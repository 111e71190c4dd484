package graph

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
)

// layout describes where each statistic of a step lies among the int32 words that one lane (a slice of the batch)
// contributes to the exchange between ranks. The words hold, in this order:
//
//   - the totals of an Accumulator, as float64s of two words each
//   - the largest absolute gradient of every parameter
//   - the batch statistics of layers
//   - the samples of ranked metrics, such as roc_auc
type layout struct {
	// Totals is the number of float64 accumulators, for losses and metrics, that each lane has.
	Totals int
	// Sums is the number of loss and metric accumulators that are combined across lanes (slices of the batch) by plain
	// addition. They precede those that need another rule, such as the accumulators of r2.
	Sums    int
	Numbers int
	Metric  []int // Metric holds, for each metric, the index of its first accumulator.
	Ranking []rankingSlot
	Layer   []int // Layer holds, for each node, the offset at which its batch statistics begin among the int32s of a lane.
	Ranked  int   // Ranked is the offset at which the samples of ranked metrics begin among the int32s of a lane.
	Words   int

	// Pooled statistics are those that layers compute over the whole batch. They belong to no lane, and are stored in a
	// separate array that is not exchanged.
	Pooled     []int // Pooled holds, for each node, the offset of its whole-batch statistics in the array of pooled statistics.
	PooledSize int
}

// rankingSlot locates the scores and labels for one ranked metric among the int32s that each lane (a slice of the
// batch) sends to the other ranks.
type rankingSlot struct {
	Ranker metric.Ranker
	Metric int // an index into Plan.Metrics
	Offset int // Offset is where the metric's samples begin, counted in int32s from Layout.Ranked.
	// samples is the largest number of scores that one lane contributes to the metric. Each takes two int32s, together
	// with its label.
	samples int
}

func (p compiler) newLayout() layout {
	l := layout{Numbers: 1 + 2*p.Losses()}
	l.Totals = l.Numbers + 2*len(p.Recipe.Numbers)
	l.Metric = make([]int, len(p.Metrics))
	for _, merged := range []bool{false, true} {
		l.Sums = l.Totals
		for j, m := range p.Metrics {
			if _, r2 := m.Metric.(metric.R2); r2 == merged {
				l.Metric[j] = l.Totals
				l.Totals += m.Size()
			}
		}
	}
	l.Words = 2*l.Totals + len(p.Params)
	sets := p.parameterSets()
	for _, n := range p.Nodes {
		l.Layer, l.Pooled = append(l.Layer, l.Words), append(l.Pooled, l.PooledSize)
		// A frozen layer does not update its running statistics, so reserve space only for the other layers.
		if n.Factor > 0 {
			passes := p.Nets[n.Net].Runs() * sets
			l.Words, l.PooledSize = l.Words+passes*n.Words, l.PooledSize+passes*layer.Pooled(&n.Fitted)
		}
	}
	l.Ranked = l.Words
	for j, m := range p.Metrics {
		if ranked, ok := m.Metric.(metric.Ranked); ok {
			slot := rankingSlot{Ranker: ranked.Ranker, Metric: j, Offset: l.Words - l.Ranked, samples: p.laneSamples(&p.Heads[m.head])}
			l.Ranking = append(l.Ranking, slot)
			l.Words += 2 * slot.samples
		}
	}
	return l
}

// Calibrates reports whether the moving average of the parameters needs running statistics of its own. That is the case
// if a network with a moving average trains a layer such as batch_norm.
func (p *Plan) Calibrates() bool {
	return slices.ContainsFunc(p.Nodes, func(n Node) bool {
		_, ok := n.Layer.(layer.Committer)
		return ok && n.Factor > 0 && p.Nets[n.Net].Training.EMA > 0
	})
}

// parameterSets returns how many sets of running statistics the trainer keeps: one for the trained parameters, and
// possibly one for their moving average.
func (p compiler) parameterSets() int {
	if p.Calibrates() {
		return 2
	}
	return 1
}

// Finite reports whether v is neither NaN nor infinite.
func Finite[T float32 | float64](v T) bool {
	return !math.IsNaN(float64(v)) && !math.IsInf(float64(v), 0)
}

// AllFinite reports whether all values are finite.
func AllFinite[T float32 | float64](values []T) bool {
	return !slices.ContainsFunc(values, func(v T) bool { return !Finite(v) })
}

// PutFloat stores the bits of v in words[2*i] and words[2*i+1], with the low half first.
func PutFloat(words []int32, i int, v float64) {
	b := math.Float64bits(v)
	words[2*i], words[2*i+1] = int32(uint32(b)), int32(uint32(b>>32))
}

// PutFloats stores the bits of each float64 of x in two consecutive words.
func PutFloats(words []int32, x []float64) {
	for i, v := range x {
		PutFloat(words, i, v)
	}
}

// GetFloats fills x with the float64s that PutFloats has stored in words.
func GetFloats(x []float64, words []int32) {
	for i := range x {
		x[i] = GetFloat(words, i)
	}
}

// GetFloat returns the float64 that PutFloat has stored at index i.
func GetFloat(words []int32, i int) float64 {
	return math.Float64frombits(uint64(uint32(words[2*i])) | uint64(uint32(words[2*i+1]))<<32)
}

// laneSamples returns the largest number of samples that one lane contributes to a ranked metric of output h in a
// training step.
func (p compiler) laneSamples(h *Head) int {
	return min(min(p.LaneRecords(), maxLaneSamples)*h.Truth.Size(), maxLaneSamples)
}
