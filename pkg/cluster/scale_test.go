package cluster

import (
	"fmt"
	"testing"
	"time"
)

// crowd returns a cluster of many workers, with running jobs that share them, and as many ended
// jobs as are kept.
func crowd(tb testing.TB, workers, jobs int) (*State, View) {
	tb.Helper()
	s, now := NewState(), time.Unix(1e9, 0)
	v := View{Now: now.Add(time.Minute), Edition: 1, Settled: true}
	apply := func(op Op) string {
		id, err := s.Apply(Command{At: now, Node: "c1", Op: op})
		if err != nil {
			tb.Fatal(err)
		}
		return id
	}
	each := workers / jobs
	for n := range MaxEnded + jobs {
		id := apply(&Submit{Name: "crowd", Lanes: each, MinWorkers: 1, MaxWorkers: each, Epochs: 100, StepsPerEpoch: 100})
		if n < MaxEnded {
			apply(&Cancel{Job: id})
			continue
		}
		start := &Start{Job: id, Generation: 1, Edition: 1}
		for i := range each {
			w := Worker{ID: fmt.Sprintf("w%05d", len(v.Workers)), Incarnation: "1", Connected: true, Held: map[string]Cursor{id: {Epoch: 1}}, Pace: Pace{Job: id, Generation: 1, Records: 100}}
			v.Workers = append(v.Workers, w)
			start.Members = append(start.Members, Member{Worker: w.ID, Incarnation: "1", Lanes: []int{i}})
		}
		apply(start)
	}
	return s, v
}

// BenchmarkPlan measures what the leader does ten times per second even if nothing happens.
func BenchmarkPlan(b *testing.B) {
	for _, size := range [][2]int{{100, 10}, {2000, 200}, {10_000, 1000}} {
		b.Run(fmt.Sprintf("%dx%d", size[0], size[1]), func(b *testing.B) {
			s, v := crowd(b, size[0], size[1])
			for b.Loop() {
				if d := Plan(s, v); len(d) > 0 {
					b.Fatal(d[0])
				}
			}
		})
	}
}
