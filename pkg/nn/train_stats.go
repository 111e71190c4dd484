package nn

import (
	"fmt"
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

func (p *Plan) newLayout() layout {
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

// stepStats holds the small numbers of a step, which ranks exchange beside the gradient. Every
// lane has words of its own, so their sum over the ranks is an all-gather.
type stepStats struct {
	accumulator
	words       []int32     // (V, layout.words)
	brief       *briefStats // nil if ranks exchange the words in full
	epoch, step int
}

func newStepStats(p *Plan) *stepStats {
	return &stepStats{accumulator: newAccumulator(p), words: make([]int32, p.spec.Lanes*p.layout.words), brief: newBriefStats(p)}
}

// begin starts the step of a batch.
func (s *stepStats) begin(b *Batch) {
	s.epoch, s.step = b.Epoch, b.Step
	s.clear()
	s.count(b)
	clear(s.words)
}

// laneWords returns the words of a lane.
func (s *stepStats) laneWords(lane int) []int32 {
	return s.words[lane*s.plan.layout.words:][:s.plan.layout.words]
}

// layerWords returns the words of node n in lane 0, from pass nth of its network, counted from 0, with all
// that follow them, and the distance to those of the next lane.
func (s *stepStats) layerWords(n *planNode, nth int) (words []int32, stride int) {
	return s.words[s.plan.layout.layer[n.number]+nth*n.Words:], s.plan.layout.words
}

// write fills in the words of the local lanes.
func (s *stepStats) write(b *Batch, g *gradient) {
	l := &s.plan.layout
	if s.brief != nil {
		clear(s.brief.words)
	}
	for i, lane := range b.Lanes {
		words := s.laneWords(lane)
		putFloats(words, s.lane(lane))
		for _, j := range s.plan.order {
			words[2*l.totals+j] = int32(math.Float32bits(g.maxima[j*g.maxLanes+i]))
		}
		for r, slot := range l.ranking {
			s.rankings[r].lanes[lane].Put(words[l.ranked+slot.offset:])
		}
		if s.brief != nil {
			s.brief.write(lane, s.lane(lane), words)
		}
	}
}

// exchanged returns the words that ranks sum.
func (s *stepStats) exchanged() []int32 {
	if s.brief != nil {
		return s.brief.words
	}
	return s.words
}

// largest returns the largest |gradient| of parameter j over all lanes, and its lane. It
// compares bits as integers: for floats of at least 0 that gives the same order, with
// infinity and NaN above all numbers.
func (s *stepStats) largest(j int) (value float32, lane int) {
	var bits int32
	for l := range s.plan.spec.Lanes {
		if w := s.laneWords(l)[2*s.plan.layout.totals+j]; w > bits {
			bits, lane = w, l
		}
	}
	return math.Float32frombits(uint32(bits)), lane
}

// checkFinite looks for losses and gradients that are not finite.
func (s *stepStats) checkFinite() error {
	p := s.plan
	for lane := range p.spec.Lanes {
		for n := range p.losses() {
			if loss := getFloat(s.laneWords(lane), 1+2*n); !finite(loss) {
				return fmt.Errorf("epoch %d step %d lane %d: loss is %v: %w", s.epoch, s.step, lane, loss, ErrNotFinite)
			}
		}
	}
	for j, prm := range p.params {
		if largest, lane := s.largest(j); p.spec.Exact && !finite(largest) {
			return fmt.Errorf("epoch %d step %d lane %d: parameter %s: %w", s.epoch, s.step, lane, prm.name, ErrNotFinite)
		}
	}
	return nil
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
