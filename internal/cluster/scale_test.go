//go:build unix

package cluster

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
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

// crowdScenario is a cluster of 1,000 workers, each on a machine of its own, to which ten users submit 1,000 jobs.
type crowdScenario struct {
	name  string
	min   int  // workers.min of every job
	limit int  // workers per user; 0 for none
	large bool // a job needs four workers for its memory
	first int  // jobs that start, and take all workers, before the others come
}

var crowdScenarios = []crowdScenario{
	{name: "all start", min: 1},
	{name: "most wait", min: 8},
	{name: "limits", min: 1, limit: 50},
	{name: "memory", min: 1, large: true},
	{name: "preemption", min: 1, first: 32},
}

// prepare returns the state after the last submission.
func (c crowdScenario) prepare(tb testing.TB) (*State, View) {
	s, v := NewState(), View{Now: time.Unix(1e9, 0), Edition: 1, Settled: true}
	for i := range 1000 {
		id := fmt.Sprintf("w%04d", i)
		v.Workers = append(v.Workers, Worker{ID: id, Address: id + ":1", Incarnation: "1", Connected: true, Memory: 64e9 + int64(i)*1e6, Threads: 16, Speed: float64(30+i%50) * 1e9})
	}
	apply := func(op Op) {
		if _, err := s.Apply(Command{At: v.Now, Node: "c1", Op: op}); err != nil {
			tb.Fatal(err)
		}
	}
	if c.limit > 0 {
		apply(&Restrict{Limit: Limit{Workers: &c.limit}})
	}
	perLane := 1e9
	if c.large {
		perLane = 7e9
	}
	model := cost.Job{Lanes: 32, Steps: 1e4, Forward: 1e13, Backward: 2e13, Bytes: 2e7, Memory: cost.NewMemory(32, func(lanes int) float64 { return float64(lanes) * perLane }, 1e6)}
	for n := range 1000 {
		if n == c.first && n > 0 {
			settle(tb, s, v)
			for _, j := range s.Jobs() {
				apply(&Progress{Job: j.ID, Generation: j.Generation, Cursor: Cursor{Step: 1}})
			}
			v.Now = v.Now.Add(time.Minute)
		}
		apply(&Submit{Name: "crowd", Owner: fmt.Sprint("user", n%10), Lanes: 32, MinWorkers: c.min, MaxWorkers: 32, Epochs: 100, StepsPerEpoch: 100, Cost: model, Verifies: true})
	}
	return s, v
}

// BenchmarkSchedule measures all rounds of planning and applying that 1,000 new jobs take on 1,000 workers.
func BenchmarkSchedule(b *testing.B) {
	for _, c := range crowdScenarios {
		b.Run(c.name, func(b *testing.B) {
			s, v := c.prepare(b)
			began, decisions := cpuTime(b), 0
			for b.Loop() {
				decisions = settle(b, s.Clone(), v)
			}
			b.ReportMetric(float64(decisions), "decisions")
			b.ReportMetric((cpuTime(b)-began).Seconds()*1000/float64(b.N), "cpu-ms/op")
		})
	}
}

// In a crowd, every worker that may be used gets a job, and every user gets an equal part.
func TestCrowdIsServed(t *testing.T) {
	for _, c := range tier.Sample(t, tier.CI, 3, crowdScenarios) {
		s, v := c.prepare(t)
		settle(t, s, v)
		for _, u := range s.Users() {
			if want := cmp.Or(c.limit, 100); u.User != "" && (u.Workers < want-c.min || u.Workers > want+c.min) {
				t.Errorf("%s: %s has %d workers, want %d", c.name, u.User, u.Workers, want)
			}
		}
	}
}
