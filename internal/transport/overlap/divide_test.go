package overlap

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/timeline"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// dividedLearner takes some time for its part of an update.
type dividedLearner struct {
	plainLearner
	part     time.Duration
	exchange func(nn.Directions) error
}

func (l *dividedLearner) DivideUpdates(_ int, exchange func(nn.Directions) error) {
	l.exchange = exchange
}

func (l *dividedLearner) Compute(int) error {
	time.Sleep(l.part)
	return nil
}

func (l *dividedLearner) Parts() [][]int32 { return nil }

// A ring of one rank saves nothing by its all-gather of a second, so it stops dividing. Closing always does that.
func TestDivisionEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &dividedLearner{part: time.Minute}
		New(t.Context(), &ringLog{}, l, timeline.New(), nil).Close()
		if l.exchange != nil {
			t.Error("the learner still uses a closed pipeline")
		}
		p := New(t.Context(), &ringLog{}, l, timeline.New(), nil)
		defer p.Close()
		for i := range divisionSteps + 2 {
			if err := p.Gradient(step); err != nil || (l.exchange != nil) != (i < divisionSteps) || i > 0 && p.Settled() != (l.exchange == nil) {
				t.Fatalf("step %d: divided %v, settled %v: %v", i, l.exchange != nil, p.Settled(), err)
			}
			if l.exchange != nil && l.exchange(l) != nil {
				t.Fatal("the all-gather failed")
			}
		}
	})
}

// Three ranks with parts of 3, 2 and 2 seconds save 4 seconds. A step that is slow by accident does not count.
func TestDivisionPays(t *testing.T) {
	for gather, want := range map[time.Duration]bool{3 * time.Second: true, 5 * time.Second: false} {
		sum := division{times: make([]int32, 6)}
		for rank, part := range []time.Duration{3 * time.Second, 2 * time.Second, 2 * time.Second} {
			d := division{times: make([]int32, 6)}
			for _, delay := range []time.Duration{time.Hour, 0, time.Minute} {
				d.record(rank, 3, part+delay, 3*time.Second+gather+delay)
			}
			for i, us := range d.times {
				sum.times[i] += us
			}
		}
		if sum.pays() != want {
			t.Errorf("with an all-gather of %s, dividing pays: %v", gather, !want)
		}
	}
}
