package coordinator

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The disks in these tests have a reserve of 5 MB.
const testDisk, fullDisk = 100e6, 2e6

// newGroupWithDisks starts three coordinators, and returns the free bytes of their simulated disks.
func newGroupWithDisks(t *testing.T) (*group, map[string]*atomic.Int64) {
	free := map[string]*atomic.Int64{}
	return newGroup(t, 3, func(c *Config) {
		bytes := new(atomic.Int64)
		bytes.Store(testDisk)
		free[c.ID] = bytes
		c.Faults.Space = func() (int64, int64) { return bytes.Load(), testDisk }
	}), free
}

// staysLeader fails the test if there is an election within the next two minutes.
func (g *group) staysLeader() {
	g.t.Helper()
	id := g.leader()
	term := g.nodes[id].c.leading.Load()
	time.Sleep(2 * time.Minute)
	if g.nodes[id].c.leading.Load() != term {
		g.t.Errorf("%s has not stayed the leader", id)
	}
}

func TestNearlyFullLeaderHandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, free := newGroupWithDisks(t)
		full := g.leader()
		g.staysLeader()

		free[full].Store(fullDisk)
		g.eventually("other leader", func() bool { return g.leader() != full })
		if _, err := flatsUpload(t, "").Send(g.ctx(), g.dial(g.leader()), func(int64, int64) {}); err != nil {
			t.Error(err)
		}
		g.submit(full, "a")
		g.staysLeader()
	})
}

// The client is connected to each coordinator in turn when that coordinator's disk fills up.
func TestUploadPassesOverAFullCoordinator(t *testing.T) {
	for _, full := range []string{"c1", "c2", "c3"} {
		t.Run(full, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, free := newGroupWithDisks(t)
				free[full].Store(fullDisk)
				g.eventually("other leader", func() bool { return g.leader() != full })

				p := g.program(client.Config{Coordinators: []string{g.peers[full]}})
				_, upload := p.flatsRequest()
				if err := upload(t.Context()); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestNearlyFullLeaderStaysWithoutABetterOne(t *testing.T) {
	for name, others := range map[string]int64{"equally full": fullDisk, "slightly less full": 12e6} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, free := newGroupWithDisks(t)
				leader := g.leader()
				// Let the coordinators cache the space that they have now.
				if _, err := g.jobs(leader).Nodes(g.ctx(), &pb.NodesRequest{}); err != nil {
					t.Fatal(err)
				}
				for _, bytes := range free {
					bytes.Store(others)
				}
				free[leader].Store(fullDisk)
				g.staysLeader()

				// This upload fits on none of the disks.
				_, err := flatsUpload(t, strings.Repeat("50,510\n", 1.2e6)).Send(g.ctx(), g.dial(leader), func(int64, int64) {})
				if err == nil || !strings.Contains(err.Error(), "the disk of coordinator "+leader) {
					t.Errorf("the refusal does not name %s: %v", leader, err)
				}
			})
		})
	}
}
