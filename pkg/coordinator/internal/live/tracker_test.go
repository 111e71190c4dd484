package live

import (
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// heldStates implements Workers. It records the cursor that the members of each job hold.
type heldStates map[string]cluster.Cursor

func (heldStates) Settled() bool                                   { return true }
func (h heldStates) MembersHold(j *cluster.Job, at cluster.Cursor) { h[j.Key] = at }

// A report without a cursor, of a worker that still reads the data or whose generation has ended, only
// shows that it is alive, and the last steps.
func TestReportWithoutCursor(t *testing.T) {
	f := replica.New()
	held := heldStates{}
	l := NewTracker(Config{State: f, Workers: held})
	for _, op := range []cluster.Op{
		&cluster.Submit{Name: "a", Lanes: 1, MinWorkers: 1, MaxWorkers: 1, Epochs: 2, StepsPerEpoch: 10},
		&cluster.Start{Job: "a-1", Generation: 1, Members: []cluster.Member{{Worker: "w1", Lanes: []int{0}}}},
	} {
		if _, err := stateOf(f).Apply(cluster.Command{Op: op}); err != nil {
			t.Fatal(err)
		}
	}
	at := cluster.Cursor{Epoch: 1, Step: 3}
	l.jobs["a-1"] = &jobProgress{generation: 1, cursor: at, reported: time.Now().Add(-time.Hour)}
	j, err := f.Job("a-1")
	if err != nil {
		t.Fatal(err)
	}
	l.Report("w1", j, &pb.Progress{JobId: "a-1", Generation: 1, Points: []*pb.StepPoint{{GlobalStep: 14}}})
	p := l.jobs["a-1"]
	if time.Since(p.reported) > time.Minute || p.cursor != at || p.dirty || len(held) != 0 {
		t.Errorf("%+v, held %v; want only the time of the report to change", p, held)
	}
	if p.steps.Last().GetGlobalStep() != 14 {
		t.Errorf("the last step is %v", p.steps.Last())
	}

	if _, err := stateOf(f).Apply(cluster.Command{Op: &cluster.Start{Job: "a-1", Generation: 2, Members: []cluster.Member{{Worker: "w2", Lanes: []int{0}}}}}); err != nil {
		t.Fatal(err)
	}
	j, _ = f.Job("a-1")
	l.Report("w1", j, &pb.Progress{JobId: "a-1", Generation: 1, Cursor: &pb.Cursor{Epoch: 1, Step: 5}, Points: []*pb.StepPoint{{GlobalStep: 15}}})
	if p.steps.Last().GetGlobalStep() != 15 || p.cursor != j.Reached {
		t.Errorf("after a late report, the last step is %v and the cursor %v; want its step, but not its cursor", p.steps.Last(), p.cursor)
	}
}

// Only the last ended jobs keep their points.
func TestPointsOfOldJobsAreDropped(t *testing.T) {
	f := replica.New()
	l := &Tracker{Config: Config{State: f}, jobs: map[string]*jobProgress{"gone-1": {}}}
	for range maxPast + 3 {
		id, err := stateOf(f).Apply(cluster.Command{Op: &cluster.Submit{Name: "a", Lanes: 1, MinWorkers: 1, MaxWorkers: 1}})
		if err != nil {
			t.Fatal(err)
		}
		l.jobs[id] = &jobProgress{}
		if id == "a-1" {
			continue
		}
		if _, err := stateOf(f).Apply(cluster.Command{Op: &cluster.Cancel{Job: id}}); err != nil {
			t.Fatal(err)
		}
	}
	l.ForgetEnded()
	if n := len(l.jobs); n != maxPast+1 || l.jobs["a-1"] == nil || l.jobs["a-3"] != nil || l.jobs["a-4"] == nil || l.jobs["gone-1"] != nil {
		t.Errorf("%d kept", n)
	}
}

// stateOf returns the state of an FSM that no Raft node uses.
func stateOf(f *replica.FSM) (state *cluster.State) {
	f.Read(func(s *cluster.State) { state = s })
	return state
}
