package coordinator

import (
	"testing"
	"testing/synctest"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A worker that stops gets no job, and its job goes on without it. The copy of a checkpoint that it
// finishes meanwhile counts, but the job does not wait for what is only on its disk.
func TestLeavingWorker(t *testing.T) { synctest.Test(t, testLeavingWorker) }

func testLeavingWorker(t *testing.T) {
	g := newGroup(t, 1)
	leaving := &pb.ConnectRequest{Message: &pb.ConnectRequest_Leaving{Leaving: &pb.Leaving{}}}
	idle, busy := g.connect(&pb.Hello{WorkerId: "w1"}), g.connect(&pb.Hello{WorkerId: "w2"})
	alive := func() (n int) {
		r, err := g.jobs("c1").Nodes(g.ctx(), &pb.NodesRequest{})
		if err != nil {
			t.Fatal(err)
		}
		for _, w := range r.Workers {
			if w.Alive {
				n++
			} else if !w.Stopped {
				t.Errorf("%s counts as lost", w.Id)
			}
		}
		return n
	}
	idle.send(leaving)
	g.eventually("the first worker to leave", func() bool { return alive() == 1 })
	id := g.submit("c1", "a")
	a := busy.assignment()
	checkMembers(t, a, 1, "w2")
	busy.send(leaving)
	report := func(step int64, copied bool) {
		busy.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_CheckpointSaved{CheckpointSaved: &pb.CheckpointSaved{
			JobId: a.JobId, Cursor: &pb.Cursor{Step: step}, Sha256: "f00", Copied: copied,
		}}})
	}
	report(5, false)
	report(4, true)
	g.eventually("the copy", func() bool { return len(g.get("c1", id).Checkpoints) > 0 })
	if all := g.get("c1", id).Checkpoints; len(all) != 1 || all[0].Cursor.Step != 4 {
		t.Errorf("checkpoints %v, want the copied one", all)
	}
	next := g.connect(&pb.Hello{WorkerId: "w3"}).assignment()
	if checkMembers(t, next, next.Generation, "w3"); !next.Restore {
		t.Error("the job does not continue from the copy")
	}
	if len(idle.orders) != 0 {
		t.Errorf("a worker that stops got %v", <-idle.orders)
	}
}
