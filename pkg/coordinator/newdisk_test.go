package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// wipe restarts a coordinator with an empty disk.
func (g *group) wipe(id string) {
	if g.nodes[id] != nil {
		g.stop(id)
	}
	g.dirs[id] = g.t.TempDir()
	g.start(id, nil)
}

// Only c1 and c2 have a job, and c2 loses its disk. It must not elect c3, but votes again once it has the log.
func TestNewDiskDoesNotElectALaggingMember(t *testing.T) {
	for _, join := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, 3)
			g.submit("c3", "first")
			time.Sleep(time.Second)
			g.stop("c3")
			time.Sleep(time.Second)
			id := g.submit(g.leader(), "second")
			g.stop("c1")
			g.join = join
			g.wipe("c2")
			g.stop("c2") // a restart does not make it forget
			g.start("c2", nil)
			g.start("c3", nil)
			if time.Sleep(10 * time.Second); g.nodes["c3"].c.leaderAddress() != "" {
				t.Fatalf("join %t: a leader without the job", join)
			}
			g.start("c1", nil)
			g.get(g.leader(), id)
			time.Sleep(patient)
			g.crash("c1")
			g.get(g.leader(), id)
		})
	}
}

// If all others run, a coordinator with an empty disk returns by itself, also where they need its vote.
func TestNewDiskReturns(t *testing.T) {
	for size := 2; size <= 3; size++ {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, size)
			id := g.submit("c1", "first")
			time.Sleep(time.Second)
			g.wipe(g.leader())
			g.get(g.leader(), id)
			g.eventually("the job on all", func() bool {
				for _, n := range g.nodes {
					if _, err := n.c.fsm.Job(id); err != nil {
						return false
					}
				}
				return true
			})
		})
	}
}

// Two coordinators with empty disks are a quorum, but must not begin a new log while the third has the old one.
func TestTwoNewDisksFollowTheThirdMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, func(c *Config) { c.ElectionTimeout = 0 })
		id := g.submit("c1", "first")
		time.Sleep(time.Second)
		g.stop("c1")
		g.stop("c2")
		time.Sleep(10 * time.Second)

		g.wipe("c1")
		g.wipe("c2")
		g.get(g.leader(), id)
	})
}

// The two are near to each other, and so could hold an election before they have reached the third.
func TestTwoNewDisksFollowADistantMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newThreeSites(t, 480*time.Millisecond)
		want := s.nodes["c3"].c.identity.ClusterID()
		s.stop("c1")
		s.stop("c2")
		time.Sleep(10 * time.Second)

		s.network.Slow(siteHost("c1"), siteHost("c2"), 0)
		s.join = false
		for _, id := range []string{"c1", "c2"} {
			s.port = s.network.Port(siteHost(id))
			s.wipe(id)
		}

		for began := time.Now(); s.nodes["c3"].c.raft.State() != raft.Leader; time.Sleep(10 * time.Millisecond) {
			if s.nodes["c1"].c.raft.State() == raft.Leader || s.nodes["c2"].c.raft.State() == raft.Leader {
				t.Fatal("a member with an empty log leads")
			}
			if time.Since(began) > time.Minute {
				t.Fatal("the member with the log is not elected")
			}
		}
		if got := s.nodes[s.leader()].c.identity.ClusterID(); got != want || want == "" {
			t.Errorf("the leader is of the cluster %q, want %q", got, want)
		}
	})
}

// Waiting for the answer of the third member must not keep a new group from its first election.
func TestNewGroupStartsWithoutASilentMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newThreeSites(t, 0)
		s.stop("c1")
		s.stop("c2")
		s.cut("c1", "c3")
		s.cut("c2", "c3")
		s.stop("c3")

		s.join = false
		for _, id := range []string{"c1", "c2"} {
			s.port = s.network.Port(siteHost(id))
			s.wipe(id)
		}
		s.leader()
	})
}
