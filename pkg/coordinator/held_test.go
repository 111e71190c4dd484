package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A released worker holds what this session knows to be on its disk. A checkpoint that it saved before
// it lost its disk does not count, nor does a state in memory.
func TestReleasedWorkerHoldsWhatItSaved(t *testing.T) {
	for _, c := range []struct {
		name               string
		disk, memory, save int64 // steps; 0 if there is no such state
		want               int64
	}{
		{"without its disk", 0, 0, 0, 0},
		{"a state in memory", 2, 3, 0, 2},
		{"a new checkpoint", 2, 0, 4, 4},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGroup(t, 1)
				id := g.submit("c1", "a")
				j, err := g.nodes["c1"].c.fsm.Job(id)
				if err != nil {
					t.Fatal(err)
				}
				if _, err := g.nodes["c1"].c.propose(&cluster.Saved{Job: id, Worker: "w1", Cursor: cluster.Cursor{Step: 4}, SHA256: "f00"}); err != nil {
					t.Fatal(err)
				}
				hello := &pb.Hello{WorkerId: "w1"}
				if c.disk > 0 {
					hello.Held = append(hello.Held, &pb.Held{JobId: j.Key, Cursor: &pb.Cursor{Step: c.disk}})
				}
				if c.memory > 0 {
					hello.Held = append(hello.Held, &pb.Held{JobId: j.Key, Cursor: &pb.Cursor{Step: c.memory}, Generation: 1})
				}
				w := g.connect(hello)
				w.assignment()
				held := func() int64 {
					l := g.nodes["c1"].c.leading.Load()
					return l.view(time.Now()).Workers[0].Held[j.Key].Step
				}
				if c.save > 0 {
					w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_CheckpointSaved{CheckpointSaved: &pb.CheckpointSaved{
						JobId: j.Key, Cursor: &pb.Cursor{Step: c.save}, Sha256: "f00",
					}}})
					g.eventually("the report", func() bool { return held() == c.save })
				}
				if _, err := g.jobs("c1").Cancel(g.ctx(), &pb.CancelRequest{JobId: id}); err != nil {
					t.Fatal(err)
				}
				w.release()
				if got := held(); got != c.want {
					t.Errorf("holds step %d, want %d", got, c.want)
				}
			})
		})
	}
}

// Workers report their last checkpoint of each job again to every new leader. What the state has already
// takes no entry in the log.
func TestKnownCheckpointIsNotCommittedAgain(t *testing.T) {
	synctest.Test(t, testKnownCheckpointIsNotCommittedAgain)
}

func testKnownCheckpointIsNotCommittedAgain(t *testing.T) {
	g := newGroup(t, 1)
	id := g.submit("c1", "a")
	c := g.nodes["c1"].c
	j, err := c.fsm.Job(id)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.propose(&cluster.Saved{Job: id, Worker: "w1", Cursor: cluster.Cursor{Step: 4}, SHA256: "f00", Copied: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := g.jobs("c1").Cancel(g.ctx(), &pb.CancelRequest{JobId: id}); err != nil {
		t.Fatal(err)
	}
	w := g.connect(&pb.Hello{WorkerId: "w1"})
	before := c.raft.LastIndex()
	report := func(step int64, copied bool) {
		w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_CheckpointSaved{CheckpointSaved: &pb.CheckpointSaved{
			JobId: j.Key, Cursor: &pb.Cursor{Step: step}, Sha256: "f00", Copied: copied,
		}}})
	}
	report(4, false)
	report(4, true)
	report(5, false)
	g.eventually("the new checkpoint", func() bool { return len(g.get("c1", id).Checkpoints) == 2 })
	if n := c.raft.LastIndex() - before; n != 1 {
		t.Errorf("one new checkpoint and two known ones took %d entries", n)
	}
}
