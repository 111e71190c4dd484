package overlap

import (
	"context"
	"errors"
	"slices"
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
			if parts == 1 {
				continue
			}
			p.BeginGather(make([][]int32, 2))
			time.Sleep(time.Minute)
			if p.Gather() != nil {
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
		sum.decide(3)
		if sum.undivided == want || sum.staged {
			t.Errorf("with an all-gather of %s, dividing pays: %v", gather, !want)
		}
	}
}

// slowPartner is a ring of two, whose all-gather copies the part of rank 0 to rank 1. That takes a microsecond for each word, and a latency.
type slowPartner struct {
	idlePartner
	latency time.Duration
	err     error
}

func (r *slowPartner) Gather(_ context.Context, parts [][]int32) error {
	time.Sleep(r.latency + time.Duration(copy(parts[1], parts[0]))*time.Microsecond)
	return r.err
}

// gatherMatrices computes and gathers four matrices of a second each, which take as long to send. It returns the time of all that.
func gatherMatrices(t *testing.T, p *Pipeline) (time.Duration, error) {
	const matrix = 1_000_000
	began, parts := time.Now(), [][]int32{make([]int32, 4*matrix), make([]int32, 4*matrix)}
	p.Computed(matrix) // as for the part of a neighbor that is verified
	p.BeginGather(parts)
	for end := matrix; end <= 4*matrix; end += matrix {
		time.Sleep(time.Second)
		for i := end - matrix; i < end; i++ {
			parts[0][i] = int32(i + 1)
		}
		p.Computed(end)
	}
	err := p.Gather()
	if err == nil && !slices.Equal(parts[0], parts[1]) {
		t.Error("words were sent before they were final, or never")
	}
	return time.Since(began), err
}

func TestStagesAreKeptWhereTheyAreFaster(t *testing.T) {
	for _, c := range []struct {
		allowed       bool
		latency, want time.Duration
	}{{true, 0, 5 * time.Second}, {false, 0, 8 * time.Second}, {true, time.Second, 9 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			p := New(t.Context(), &slowPartner{latency: c.latency}, &plainLearner{}, timeline.New(), nil)
			defer p.Close()
			if c.allowed {
				p.AllowStages()
			}
			for i := range 2*divisionSteps + 2 {
				if err := step(p); err != nil {
					t.Fatal(err)
				}
				if took, err := gatherMatrices(t, p); err != nil || i >= 2*divisionSteps && (took != c.want || !p.Settled()) {
					t.Errorf("%+v: step %d takes %s: %v", c, i, took, err)
				}
			}
		})
	}
}

func TestFailedStage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(t.Context(), &slowPartner{err: errGone}, &plainLearner{}, timeline.New(), func(err error) error { return err })
		defer p.Close()
		p.division.staged = true
		if _, err := gatherMatrices(t, p); !errors.Is(err, errGone) {
			t.Errorf("got %v, want the error of the ring", err)
		}
	})
}

// countingPartner counts its all-gathers.
type countingPartner struct {
	idlePartner
	near    bool
	gathers int
}

func (r *countingPartner) Near() bool { return r.near }

func (r *countingPartner) Gather(context.Context, [][]int32) error {
	r.gathers++
	return nil
}

// Only some ranks of a ring may be near their neighbors.
func TestNearRanksGatherInTheSameStages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		far, near := &countingPartner{}, &countingPartner{near: true}
		for _, r := range []*countingPartner{far, near} {
			p := New(t.Context(), r, &plainLearner{}, timeline.New(), nil)
			defer p.Close()
			p.AllowStages()
			p.division.staged = true
			p.BeginGather([][]int32{make([]int32, 1<<22), make([]int32, 1<<22)})
			if err := p.Gather(); err != nil {
				t.Fatal(err)
			}
		}
		if far.gathers < 2 || near.gathers != far.gathers {
			t.Errorf("a near rank gathers %d times, and another %d times", near.gathers, far.gathers)
		}
	})
}
