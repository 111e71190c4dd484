package coordinator

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The measurements of a job survive the loss of the coordinator that received them.
func TestMeasurementsSurvive(t *testing.T) { synctest.Test(t, testMeasurementsSurvive) }

func testMeasurementsSurvive(t *testing.T) {
	g := newGroup(t, 3)
	id := g.submit(g.leader(), "a")
	w := g.connect(&pb.Hello{WorkerId: "w1"})
	a := w.assignment()
	for step := range int64(5) {
		w.progress(a, 1, step+1)
	}
	w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_JobDone{JobDone: &pb.JobDone{JobId: id, Generation: a.Generation, WeightsSha256: "f00"}}})
	for _, n := range g.nodes {
		g.eventually("record on "+n.c.conf.ID, func() bool { return n.c.records.store.Has(id) })
	}
	g.crash(g.leader())
	stream, err := g.jobs(g.leader()).Watch(g.ctx(), &pb.WatchRequest{JobId: id})
	if err != nil {
		t.Fatal(err)
	}
	var steps []int64
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range m.Points {
			steps = append(steps, p.GlobalStep)
		}
	}
	if len(steps) != 5 || steps[0] != 11 || steps[4] != 15 {
		t.Errorf("the new leader knows the steps %v, want 11 to 15", steps)
	}
}
