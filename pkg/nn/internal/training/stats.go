package training

import (
	"errors"
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
)

// Stats holds the small numbers of a step, which ranks exchange beside the gradient. Every
// lane has words of its own, so their sum over the ranks is an all-gather.
type Stats struct {
	graph.Accumulator
	Words       []int32     // (V, Layout.Words)
	pooled      []float64   // see LayerPooled
	Brief       *briefStats // nil if ranks exchange the words in full
	Epoch, Step int
}

// NewStats allocates the words of all lanes.
func NewStats(p *graph.Plan) *Stats {
	return &Stats{Accumulator: graph.NewAccumulator(p), Words: make([]int32, p.Spec.Lanes*p.Layout.Words),
		pooled: make([]float64, p.Layout.PooledSize), Brief: newBriefStats(p)}
}

// Begin starts the step of a batch.
func (s *Stats) Begin(b *record.Batch) {
	s.Epoch, s.Step = b.Epoch, b.Step
	s.Clear()
	s.Count(b)
	clear(s.Words)
	clear(s.pooled)
}

// LaneWords returns the words of a lane.
func (s *Stats) LaneWords(lane int) []int32 {
	return s.Words[lane*s.Plan.Layout.Words:][:s.Plan.Layout.Words]
}

// LayerWords returns the words of node n in lane 0, from pass nth of its network, counted from 0, with all
// that follow them, and the distance to those of the next lane.
func (s *Stats) LayerWords(n *graph.Node, nth int) (words []int32, stride int) {
	return s.Words[s.Plan.Layout.Layer[n.Number]+nth*n.Words:], s.Plan.Layout.Words
}

// LayerPooled returns the statistics of the whole batch that node n has in pass nth of its network. Every
// rank computes them within the step.
func (s *Stats) LayerPooled(n *graph.Node, nth int) []float64 {
	size := layer.Pooled(&n.Fitted)
	return s.pooled[s.Plan.Layout.Pooled[n.Number]+nth*size:][:size]
}

// Write fills in the words of the local lanes.
func (s *Stats) Write(b *record.Batch, g *Gradient) {
	l := &s.Plan.Layout
	if s.Brief != nil {
		clear(s.Brief.words)
	}
	for i, lane := range b.Lanes {
		words := s.LaneWords(lane)
		graph.PutFloats(words, s.Lane(lane))
		for _, j := range s.Plan.Order {
			words[2*l.Totals+j] = int32(math.Float32bits(g.Maxima[j*g.MaxLanes+i]))
		}
		for r, slot := range l.Ranking {
			s.Rankings[r].Lanes[lane].Put(words[l.Ranked+slot.Offset:])
		}
		if s.Brief != nil {
			s.Brief.write(lane, s.Lane(lane), words)
		}
	}
}

// Exchanged returns the words that ranks sum.
func (s *Stats) Exchanged() []int32 {
	if s.Brief != nil {
		return s.Brief.words
	}
	return s.Words
}

// largest returns the largest |gradient| of parameter j over all lanes, and its lane. It
// compares bits as integers: for floats of at least 0 that gives the same order, with
// infinity and NaN above all numbers.
func (s *Stats) largest(j int) (value float32, lane int) {
	var bits int32
	for l := range s.Plan.Spec.Lanes {
		if w := s.LaneWords(l)[2*s.Plan.Layout.Totals+j]; w > bits {
			bits, lane = w, l
		}
	}
	return math.Float32frombits(uint32(bits)), lane
}

// bound returns the sum over the lanes of the largest |gradient| of parameter j, or more.
func (s *Stats) bound(j int) (sum float64) {
	for l := range s.Plan.Spec.Lanes {
		sum += float64(math.Float32frombits(uint32(s.LaneWords(l)[2*s.Plan.Layout.Totals+j])))
	}
	if s.Brief != nil { // it rounds them down to powers of two
		return 2 * sum
	}
	return sum
}

// CheckFinite looks for losses and gradients that are not finite.
func (s *Stats) CheckFinite() error {
	p := s.Plan
	for lane := range p.Spec.Lanes {
		for n := range p.Losses() {
			if loss := graph.GetFloat(s.LaneWords(lane), 1+2*n); !graph.Finite(loss) {
				return fmt.Errorf("epoch %d step %d lane %d: loss is %v: %w", s.Epoch, s.Step, lane, loss, ErrNotFinite)
			}
		}
	}
	for j, prm := range p.Params {
		if largest, lane := s.largest(j); p.Spec.Exact && !graph.Finite(largest) {
			return fmt.Errorf("epoch %d step %d lane %d: parameter %s: %w", s.Epoch, s.Step, lane, prm.FullName, ErrNotFinite)
		}
	}
	return nil
}

// ErrNotFinite means that the loss or a gradient is NaN or infinite. Every worker would
// get the same result, so the job must end.
var ErrNotFinite = errors.New("gradient is not finite; lower the learning rate, clip the gradient or check the data")
