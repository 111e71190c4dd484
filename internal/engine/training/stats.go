package training

import (
	"errors"
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
)

// Stats holds the statistics of a step, such as losses, metrics and gradient maxima, which the ranks exchange along
// with the gradient.
//
// Each lane (a fixed slice of the batch) has its own entries, and a rank leaves the entries of other ranks' lanes at
// zero. Summing the array over the ranks therefore gathers the values of all lanes without changing a bit.
type Stats struct {
	graph.Accumulator
	// Words holds the encoded statistics, as one row of Layout.Words int32s for each lane (a slice of the batch).
	Words []int32
	// pooled holds the statistics that layers such as batch_norm compute over the whole batch. See LayerPooled.
	pooled []float64
	// Brief is a compact form of the statistics that saves traffic. It is nil if the ranks exchange the full
	// statistics.
	Brief       *briefStats
	Epoch, Step int
}

// NewStats allocates the statistics for all lanes of a plan.
func NewStats(p *graph.Plan) *Stats {
	return &Stats{Accumulator: graph.NewAccumulator(p), Words: make([]int32, p.Spec.Lanes*p.Layout.Words),
		pooled: make([]float64, p.Layout.PooledSize), Brief: newBriefStats(p)}
}

// Begin clears the statistics for the step on batch b, and counts the records of b.
func (s *Stats) Begin(b *record.Batch) {
	s.Epoch, s.Step = b.Epoch, b.Step
	s.Clear()
	s.Count(b)
	clear(s.Words)
	clear(s.pooled)
}

// LaneWords returns the part of s.Words that holds the statistics of one lane.
func (s *Stats) LaneWords(lane int) []int32 {
	return s.Words[lane*s.Plan.Layout.Words:][:s.Plan.Layout.Words]
}

// LayerWords locates the batch statistics that node n writes during a step. A network may run several forward passes in
// a step, and nth selects the pass, counted from 0. The returned slice begins with the statistics for lane 0, and
// stride is the distance from one lane's statistics to the next.
func (s *Stats) LayerWords(n *graph.Node, nth int) (words []int32, stride int) {
	return s.Words[s.Plan.Layout.Layer[n.Number]+nth*n.Words:], s.Plan.Layout.Words
}

// LayerPooled returns the statistics that node n computes over the whole batch. nth selects the forward pass of the
// node's network within the step. Every rank computes the same values, so they are not exchanged with the other
// statistics.
func (s *Stats) LayerPooled(n *graph.Node, nth int) []float64 {
	size := layer.Pooled(&n.Fitted)
	return s.pooled[s.Plan.Layout.Pooled[n.Number]+nth*size:][:size]
}

// Write stores the losses, metrics and gradient maxima of the local lanes in the array that the ranks exchange.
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

// Exchanged returns the array that must be summed over all ranks. This is the compact form of the statistics if the job
// uses it, and otherwise s.Words.
func (s *Stats) Exchanged() []int32 {
	if s.Brief != nil {
		return s.Brief.words
	}
	return s.Words
}

// largest returns the largest absolute gradient of parameter j over all lanes, and the lane that has it. It compares
// the bits of the floats as integers. For non-negative floats that gives the usual order, with infinity and NaN above
// all finite numbers.
func (s *Stats) largest(j int) (value float32, lane int) {
	var bits int32
	for l := range s.Plan.Spec.Lanes {
		if w := s.LaneWords(l)[2*s.Plan.Layout.Totals+j]; w > bits {
			bits, lane = w, l
		}
	}
	return math.Float32frombits(uint32(bits)), lane
}

// bound returns an upper bound on any element of the summed gradient of parameter j, for one use of the parameter. It
// adds up the largest absolute gradient of each lane.
func (s *Stats) bound(j int) (sum float64) {
	for l := range s.Plan.Spec.Lanes {
		sum += float64(math.Float32frombits(uint32(s.LaneWords(l)[2*s.Plan.Layout.Totals+j])))
	}
	// The compact statistics round each maximum down to a power of two, so the true value may be twice as large.
	if s.Brief != nil {
		return 2 * sum
	}
	return sum
}

// CheckFinite returns an error that wraps ErrNotFinite if the loss of any lane is NaN or infinite. In exact arithmetic
// it checks the gradients too.
func (s *Stats) CheckFinite() error {
	p := s.Plan
	for lane := range p.Spec.Lanes {
		for n := range p.Losses() {
			if loss := graph.GetFloat(s.LaneWords(lane), 1+2*n); !graph.Finite(loss) {
				return fmt.Errorf("epoch %d step %d lane %d: loss is %v: %w", s.Epoch+1, s.Step+1, lane, loss, ErrNotFinite)
			}
		}
	}
	for j, prm := range p.Params {
		if largest, lane := s.largest(j); p.Spec.Exact && !graph.Finite(largest) {
			return fmt.Errorf("epoch %d step %d lane %d: parameter %s: %w", s.Epoch+1, s.Step+1, lane, prm.FullName, ErrNotFinite)
		}
	}
	return nil
}

// ErrNotFinite means that the loss or a gradient is NaN or infinite. Training is deterministic, so a retry on any
// worker would fail in the same way, and the job must end.
var ErrNotFinite = errors.New("gradient is not finite; lower the learning rate, clip the gradient or check the data")
