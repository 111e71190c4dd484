package coordinator

import (
	"context"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// newFreezingGroup returns a group, and the set of the ids whose disks hang.
func newFreezingGroup(t *testing.T, size int) (*group, *sync.Map) {
	frozen := new(sync.Map)
	g := newGroup(t, size, func(c *Config) {
		c.ElectionTimeout = time.Second
		c.Faults.Disk = func() time.Duration {
			for _, hangs := frozen.Load(c.ID); hangs; _, hangs = frozen.Load(c.ID) {
				time.Sleep(time.Second)
			}
			return 0
		}
	})
	t.Cleanup(frozen.Clear)
	return g, frozen
}

// troubles returns what `lockstep nodes` says is wrong with the coordinators.
func (g *group) troubles() (all string) {
	g.t.Helper()
	nodes, err := g.jobs(g.leader()).Nodes(g.ctx(), &pb.NodesRequest{})
	if err != nil {
		g.t.Fatal(err)
	}
	for _, n := range nodes.Coordinators {
		all += n.Trouble
	}
	return all
}

// refusesJobs checks that a node refuses a job within a minute, and gives a cause.
func (g *group) refusesJobs(id, cause string) {
	g.t.Helper()
	ctx, cancel := context.WithTimeout(g.t.Context(), time.Minute)
	defer cancel()
	if _, err := g.jobs(id).Submit(ctx, &pb.SubmitRequest{JobYaml: []byte("refused")}); status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), cause) {
		g.t.Errorf("submit at %s: %v; want %q", id, err, cause)
	}
}

func TestHungDisk(t *testing.T) {
	for _, victim := range []string{"leader", "idle leader", "follower"} {
		t.Run(victim, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testHungDisk(t, victim) }) })
	}
}

func testHungDisk(t *testing.T, victim string) {
	g, frozen := newFreezingGroup(t, 3)
	hung, other := g.leader(), g.follower()
	if victim == "follower" {
		hung, other = other, hung
	}
	time.Sleep(time.Second)
	deadline, cause := time.After(50*time.Second), "the disk of "+g.dirs[hung]+" hangs"
	if frozen.Store(hung, true); victim == "leader" {
		g.refusesJobs(hung, cause) // the call that is stuck in the write ends too
	}
	<-deadline
	id := g.submit(other, "a")
	if g.refusesJobs(hung, cause); !strings.Contains(g.troubles(), cause) || g.nodes[hung].c.leading.Load() != nil {
		t.Errorf("%s leads, and nodes says %q", g.leader(), g.troubles())
	}
	frozen.Clear()
	g.eventually("recovery", func() bool { return g.troubles() == "" })
	g.stop(other)
	g.submit(g.leader(), "b")
	if g.get(hung, id); len(g.nodes[hung].c.fsm.Recent()) > 2 {
		t.Error("the entry of the hung write was applied")
	}
}

// Nobody can take over, so the former leader or the other must lead after the disk has recovered.
func TestHungDiskOfOneOfTwo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, frozen := newFreezingGroup(t, 2)
		frozen.Store(g.leader(), true)
		g.refusesJobs(g.leader(), "hangs")
		time.Sleep(5 * time.Second)
		frozen.Clear()
		g.submit(g.leader(), "a")
	})
}

func TestHungDiskOfSingleCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, frozen := newFreezingGroup(t, 1)
		id, n := g.submit("c1", "a"), g.nodes["c1"]
		frozen.Store("c1", true)
		n.c.raft.Barrier(0)
		time.Sleep(45 * time.Second)
		g.refusesJobs("c1", "hangs")
		if g.get("c1", id); !strings.Contains(g.troubles(), "hangs") {
			t.Errorf("nodes says %q", g.troubles())
		}
		frozen.Clear()
		g.submit("c1", "b")

		frozen.Store("c1", true)
		n.c.raft.Barrier(0)
		synctest.Wait()
		delete(g.nodes, "c1")
		n.stop()
		select {
		case err := <-n.done:
			if err == nil || !strings.Contains(err.Error(), "hangs") {
				t.Errorf("stopped with %v", err)
			}
		case <-time.After(time.Minute):
			t.Error("the coordinator does not stop")
		}
	})
}

func TestSlowDiskCausesNoElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Value
		g := newGroup(t, 3, func(c *Config) {
			c.ElectionTimeout = time.Second
			c.Faults.Disk = func() time.Duration {
				if slow.Load() == c.ID {
					return 25 * time.Second
				}
				return 0
			}
		})
		c := g.nodes[g.leader()].c
		term, l := c.raft.CurrentTerm(), c.leading.Load()
		slow.Store(c.conf.ID)
		defer slow.Store("")
		for range 3 {
			if err := c.raft.Barrier(0).Error(); err != nil || c.raft.CurrentTerm() != term || c.leading.Load() != l {
				t.Fatalf("the leadership has ended: %v", err)
			}
		}
	})
}

func TestFullDiskOfSingleCoordinator(t *testing.T) { synctest.Test(t, testFullDiskOfSingleCoordinator) }

func testFullDiskOfSingleCoordinator(t *testing.T) {
	var full atomic.Bool
	g := newGroup(t, 1, func(c *Config) { c.Faults.LogFull = full.Load })
	j := newLoRAJob(g)
	if err := g.nodes["c1"].c.raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	j.succeed("c1")
	g.submit("c1", "b")
	reads := func(want int) {
		t.Helper()
		all, err := j.client.Jobs(g.ctx())
		if _, saved := backup(t, pb.NewGroupClient(g.dial("c1"))); err != nil || len(all) != want || int(saved) != want {
			t.Errorf("%d jobs, and %d in the backup, want %d: %v", len(all), saved, want, err)
		}
		if err := j.client.Watch(g.ctx(), j.id, func(*pb.WatchResponse) error { return nil }); err != nil {
			t.Errorf("watching a job that has ended: %v", err)
		}
		j.downloads("the model", j.model, func(w io.Writer) error { return j.client.Download(g.ctx(), j.id, w) })
	}
	full.Store(true)
	for range 2 {
		g.refusesJobs("c1", "free disk space in "+g.dirs["c1"])
		reads(2)
		if !strings.Contains(g.troubles(), "cannot write its log") {
			t.Errorf("nodes says %q", g.troubles())
		}
		g.stop("c1")
		g.start("c1", nil)
	}
	reads(2)
	if !strings.Contains(strings.Join(g.get("c1", "b-2").Warnings, ""), "free disk space") {
		t.Error("a job that waits does not name the disk")
	}
	if err := g.nodes["c1"].c.raft.Snapshot().Error(); err == nil {
		t.Error("took a snapshot of a state that is ahead of Raft")
	}
	before, _ := g.nodes["c1"].c.fsm.Job(j.id)
	full.Store(false)
	g.submit("c1", "c")
	reads(3)
	if after, _ := g.nodes["c1"].c.fsm.Job(j.id); after.Logged != before.Logged || g.troubles() != "" {
		t.Errorf("the job had %d events, and has %d; nodes says %q", before.Logged, after.Logged, g.troubles())
	}
}

func TestIdleFollowerNoticesFreedSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Value
		g := newGroup(t, 3, func(c *Config) { c.Faults.LogFull = func() bool { return full.Load() == c.ID } })
		g.settled()
		id := g.follower()
		g.stop(id)
		full.Store(id)
		g.start(id, nil)
		if time.Sleep(5 * time.Second); g.nodes[id].c.raft.WriteError() == nil {
			t.Error("no error on a full disk")
		}
		full.Store("")
		g.eventually("end of the error", func() bool { return g.nodes[id].c.raft.WriteError() == nil })
	})
}
