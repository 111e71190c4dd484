package graph

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/objective"
)

// layout says where the numbers of one lane are in Stats: first the totals of an accumulator, as
// float64s of two words each, then the largest |gradient| of every parameter, then the words of
// the layers, then the records that are ranked.
type layout struct {
	Totals  int
	Sums    int // the leading entries of the totals that are combined by addition
	Numbers int
	Metric  []int // index of each metric's first sum
	Ranking []rankingSlot
	Layer   []int // index of each node's first word
	Ranked  int   // index of the first ranked record
	Words   int

	// The pooled statistics of layers belong to no lane, and are not exchanged with the words.
	Pooled     []int // index of each node's first
	PooledSize int
}

// rankingSlot is the place of the samples of a roc_auc in the words of a lane.
type rankingSlot struct {
	Metric  int // of Plan.Metrics
	Offset  int // from Layout.Ranked
	samples int // of two words each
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
		if n.Factor > 0 { // a frozen layer commits nothing
			passes := p.Nets[n.Net].Runs() * sets
			l.Words, l.PooledSize = l.Words+passes*n.Words, l.PooledSize+passes*layer.Pooled(&n.Fitted)
		}
	}
	l.Ranked = l.Words
	for j, m := range p.Metrics {
		if _, ok := m.Metric.(objective.ROCAUC); ok {
			slot := rankingSlot{Metric: j, Offset: l.Words - l.Ranked, samples: p.laneSamples(&p.Heads[m.head])}
			l.Ranking = append(l.Ranking, slot)
			l.Words += 2 * slot.samples
		}
	}
	return l
}

// Calibrates reports whether a network with a moving average trains a layer with running statistics.
func (p *Plan) Calibrates() bool {
	return slices.ContainsFunc(p.Nodes, func(n Node) bool {
		_, ok := n.Layer.(layer.Committer)
		return ok && n.Factor > 0 && p.Nets[n.Net].Training.EMA > 0
	})
}

// parameterSets returns the number of parameter sets that have running statistics.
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

// PutFloat stores a float64 as pair i of words, the low word first.
func PutFloat(words []int32, i int, v float64) {
	b := math.Float64bits(v)
	words[2*i], words[2*i+1] = int32(uint32(b)), int32(uint32(b>>32))
}

// PutFloats stores float64s as pairs of words.
func PutFloats(words []int32, x []float64) {
	for i, v := range x {
		PutFloat(words, i, v)
	}
}

// GetFloats reads what PutFloats has stored.
func GetFloats(x []float64, words []int32) {
	for i := range x {
		x[i] = GetFloat(words, i)
	}
}

// GetFloat reads what PutFloat has stored.
func GetFloat(words []int32, i int) float64 {
	return math.Float64frombits(uint64(uint32(words[2*i])) | uint64(uint32(words[2*i+1]))<<32)
}

// laneSamples returns how many samples of an output a lane may have in a training step.
func (p compiler) laneSamples(h *Head) int {
	return min(min(p.LaneRecords(), maxLaneSamples)*h.Truth.Size(), maxLaneSamples)
}
