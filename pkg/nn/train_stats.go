package nn

import (
	"errors"
	"fmt"
	"math"
)

// stepStats holds the small numbers of a step, which ranks exchange beside the gradient. Every
// lane has words of its own, so their sum over the ranks is an all-gather.
type stepStats struct {
	accumulator
	words       []int32     // (V, layout.words)
	brief       *briefStats // nil if ranks exchange the words in full
	epoch, step int
}

func newStepStats(p *graphPlan) *stepStats {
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

// ErrNotFinite means that the loss or a gradient is NaN or infinite. Every worker would
// get the same result, so the job must end.
var ErrNotFinite = errors.New("gradient is not finite; lower the learning rate, clip the gradient or check the data")
