package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/sessions"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The leader plans with what workers report about the network.
func TestReportsAboutTheNetwork(t *testing.T) { synctest.Test(t, testReportsAboutTheNetwork) }

func testReportsAboutTheNetwork(t *testing.T) {
	g := newGroup(t, 1)
	id := g.submit(g.leader(), "a")
	w := g.connect(&pb.Hello{WorkerId: "w1"})
	l := g.nodes[g.leader()].c.leading.Load()
	j, err := l.c.fsm.Job(id)
	if err != nil {
		t.Fatal(err)
	}
	w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_Network{Network: &pb.Network{
		JobId: j.Key, Generation: 2, Steps: 7, Seconds: 10, WaitingSeconds: 2.5, Probes: map[string]float64{"w2": 0.25},
	}}})
	want := cluster.Network{Job: id, Generation: 2, Steps: 7, Time: 10 * time.Second, Waiting: 2500 * time.Millisecond,
		Probes: map[string]time.Duration{"w2": 250 * time.Millisecond}}
	g.eventually("the report", func() bool {
		v := l.view(time.Now())
		return len(v.Workers) == 1 && cmp.Equal(v.Workers[0].Network, want)
	})
	for _, c := range []struct {
		seconds float64
		tuning  bool
		want    time.Duration
	}{{12, false, 11 * time.Second}, {30, false, 30 * time.Second}, {28, true, 28 * time.Second}} {
		w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_Network{Network: &pb.Network{
			JobId: j.Key, Generation: 2, Steps: 7, Seconds: c.seconds, WaitingSeconds: 2.5, Tuning: c.tuning,
		}}})
		g.eventually("the mean of similar reports", func() bool {
			n := l.view(time.Now()).Workers[0].Network
			return n.Time == c.want && n.Tuning == c.tuning
		})
	}
	if v := l.view(time.Now().Add(sessions.ThroughputTTL)); len(v.Workers) > 0 && v.Workers[0].Network.Steps > 0 {
		t.Error("an old report counts")
	}
}
