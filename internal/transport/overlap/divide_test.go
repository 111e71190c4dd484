package overlap

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
)

// idlePartner is a ring of two, in which the other rank has no work.
type idlePartner struct{ ringLog }

func (*idlePartner) Size() int { return 2 }

// A rank that has all the work saves nothing by an all-gather of a second, so it stops dividing.
func TestDivisionEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(t.Context(), &idlePartner{}, &plainLearner{}, timeline.New(), nil)
		defer p.Close()
		for i := range divisionSteps + 2 {
			err := step(p)
			_, parts := p.Division()
			if err != nil || (parts == 2) != (i < divisionSteps) || i > 0 && p.Settled() != (parts == 1) {
				t.Fatalf("step %d: %d parts, settled %v: %v", i, parts, p.Settled(), err)
			}
			if parts == 2 && p.Gather(nil, time.Minute) != nil {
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
