package coordinator

import (
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A report without a cursor, of a worker that still reads the data or whose generation has ended, only
// shows that it is alive, and the last steps.
func TestReportWithoutCursor(t *testing.T) {
	f := replica.New()
	l := &leader{c: &Coordinator{fsm: f}, live: map[string]*live{}, sessions: map[string]*session{
		"w1": {hello: &pb.Hello{WorkerId: "w1"}, held: map[string]cluster.Cursor{}},
	}}
	for _, op := range []cluster.Op{
		&cluster.Submit{Name: "a", Lanes: 1, MinWorkers: 1, MaxWorkers: 1, Epochs: 2, StepsPerEpoch: 10},
		&cluster.Start{Job: "a-1", Generation: 1, Members: []cluster.Member{{Worker: "w1", Lanes: []int{0}}}},
	} {
		if _, err := stateOf(f).Apply(cluster.Command{Op: op}); err != nil {
			t.Fatal(err)
		}
	}
	at := cluster.Cursor{Epoch: 1, Step: 3}
	l.live["a-1"] = &live{generation: 1, cursor: at, reported: time.Now().Add(-time.Hour)}
	j, err := f.Job("a-1")
	if err != nil {
		t.Fatal(err)
	}
	l.report("w1", j, &pb.Progress{JobId: "a-1", Generation: 1, Points: []*pb.StepPoint{{GlobalStep: 14}}})
	p := l.live["a-1"]
	if time.Since(p.reported) > time.Minute || p.cursor != at || p.dirty || len(l.sessions["w1"].held) != 0 {
		t.Errorf("%+v, held %v; want only the time of the report to change", p, l.sessions["w1"].held)
	}
	if p.steps.Last().GetGlobalStep() != 14 {
		t.Errorf("the last step is %v", p.steps.Last())
	}

	if _, err := stateOf(f).Apply(cluster.Command{Op: &cluster.Start{Job: "a-1", Generation: 2, Members: []cluster.Member{{Worker: "w2", Lanes: []int{0}}}}}); err != nil {
		t.Fatal(err)
	}
	j, _ = f.Job("a-1")
	l.report("w1", j, &pb.Progress{JobId: "a-1", Generation: 1, Cursor: &pb.Cursor{Epoch: 1, Step: 5}, Points: []*pb.StepPoint{{GlobalStep: 15}}})
	if p.steps.Last().GetGlobalStep() != 15 || p.cursor != j.Reached {
		t.Errorf("after a late report, the last step is %v and the cursor %v; want its step, but not its cursor", p.steps.Last(), p.cursor)
	}
}

// A new leader replaces no ring while many workers still arrive, but not for ever.
func TestLeaderWaitsWhileWorkersArrive(t *testing.T) {
	f := replica.New()
	for _, op := range []cluster.Op{
		&cluster.Submit{Name: "a", Lanes: 1, MinWorkers: 1, MaxWorkers: 1, Epochs: 2, StepsPerEpoch: 10},
		&cluster.Start{Job: "a-1", Generation: 1, Members: []cluster.Member{{Worker: "w1", Lanes: []int{0}}}},
	} {
		if _, err := stateOf(f).Apply(cluster.Command{Op: op}); err != nil {
			t.Fatal(err)
		}
	}
	conf := Config{}.withDefaults()
	ttl, began := conf.WorkerTTL, time.Now()
	for _, c := range []struct {
		after, arrived time.Duration // since the leadership began
		settled        bool
	}{
		{ttl - 1, 0, false}, {ttl, 0, true}, {ttl, ttl - time.Millisecond, false}, {2 * ttl, 2*ttl - time.Millisecond, false},
		{2 * ttl, 2*ttl - conf.ReconnectGrace, true}, {maxSettleFactor * ttl, maxSettleFactor * ttl, true},
	} {
		l := idleLeader(f, began)
		l.arrivals.add(began.Add(c.arrived))
		if got := l.view(began.Add(c.after)).Settled; got != c.settled {
			t.Errorf("%s after the election, %s after an arrival: settled %v", c.after, c.after-c.arrived, got)
		}
	}
}

// stateOf returns the state of an FSM that no Raft node uses.
func stateOf(f *replica.FSM) (state *cluster.State) {
	f.Read(func(s *cluster.State) { state = s })
	return state
}
