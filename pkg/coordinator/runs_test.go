package coordinator

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/cluster"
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
		g.eventually("record on "+n.c.conf.ID, func() bool { return n.c.recorder.Store.Has(id) })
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

// A job may be deleted before its recorders have seen its end.
func TestRecordingEndsWithItsJob(t *testing.T) { synctest.Test(t, testRecordingEndsWithItsJob) }

func testRecordingEndsWithItsJob(t *testing.T) {
	g := newGroup(t, 1)
	id, c := g.submit(g.leader(), "a"), g.nodes[g.leader()].c
	g.eventually("a recorder", func() bool { return c.recorder.Recording(id) })
	cancelled, deleted := c.proposeAsync(&cluster.Cancel{Job: id}), c.proposeAsync(&cluster.Delete{Job: id})
	for _, answer := range []func() (string, error){cancelled, deleted} {
		if _, err := answer(); err != nil {
			t.Fatal(err)
		}
	}
	g.eventually("the end of the recorder", func() bool { return !c.recorder.Recording(id) })
}
