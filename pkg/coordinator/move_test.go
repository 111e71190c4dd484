package coordinator

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// moveTo starts a stopped node at an address. Its --peers has the others as in hints.
func (g *group) moveTo(id, address string, hints map[string]string) {
	now := maps.Clone(g.peers)
	g.peers = maps.Clone(hints)
	g.peers[id], now[id] = address, address
	g.start(id, nil)
	g.peers = now
}

// settled waits until all running nodes know their cluster and the present addresses, and have those in their logs.
func (g *group) settled() {
	g.t.Helper()
	for id, n := range g.nodes {
		g.eventually("present addresses at "+id, func() bool {
			logged := map[string]string{}
			for _, s := range n.c.raft.GetConfiguration().Configuration().Servers {
				logged[string(s.ID)] = strings.TrimSpace(string(s.Address))
			}
			return maps.Equal(logged, g.peers) && maps.Equal(n.c.raft.Voters(), g.peers) && n.c.identity.ClusterID() != "" && n.c.leaderAddress() != ""
		})
	}
	time.Sleep(time.Second) // they save them
}

func TestCoordinatorsMove(t *testing.T) {
	if tier.Race() {
		t.Skip("updateLastAppended of hashicorp/raft 1.8.0 reads a peer's id without its lock, while a new address overwrites it with the same id")
	}
	fresh := map[string]string{"c1": "127.0.0.1:201", "c2": "127.0.0.1:202", "c3": "127.0.0.1:203"}
	for name, move := range map[string]func(g *group, old map[string]string){
		"one after the other": func(g *group, old map[string]string) {
			for id, address := range fresh {
				g.stop(id)
				g.moveTo(id, address, old)
				g.settled()
			}
		},
		"two swap": func(g *group, old map[string]string) {
			g.stop("c1")
			g.stop("c2")
			g.moveTo("c1", old["c2"], old)
			g.moveTo("c2", old["c1"], old)
		},
		"all, and one address is known": func(g *group, old map[string]string) {
			for id := range old {
				g.stop(id)
			}
			old["c1"] = fresh["c1"]
			for id, address := range fresh {
				g.moveTo(id, address, old)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGroup(t, 3)
				job, old := g.submit(g.leader(), "kept"), maps.Clone(g.peers)
				g.settled()
				move(g, old)
				g.settled()
				for id := range old {
					g.stop(id)
				}
				// New addresses are not new members.
				alone := Config{ID: "c1", Listener: g.listen(""), DataDir: g.dirs["c1"], Security: g.through(secure.Config{}), noSync: true}
				if err := Run(g.ctx(), alone); !strings.Contains(fmt.Sprint(err), "belongs to") {
					t.Errorf("without --peers: %v", err)
				}
				for _, id := range []string{"c1", "c2"} { // with outdated --peers
					g.moveTo(id, g.peers[id], old)
				}
				g.get(g.follower(), job)
			})
		})
	}
}

func TestCopyDoesNotReplaceARunningCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3)
		g.settled()
		g.stop("c1")
		copied, peers := t.TempDir(), g.peers
		if err := os.CopyFS(copied, os.DirFS(g.dirs["c1"])); err != nil {
			t.Fatal(err)
		}
		g.start("c1", nil)
		g.settled()
		g.nodes["original"], g.dirs["c1"] = g.nodes["c1"], copied
		g.moveTo("c1", "127.0.0.1:201", peers)
		for range 50 {
			time.Sleep(100 * time.Millisecond)
			if got := g.nodes["c2"].c.raft.Members(); !maps.Equal(got, peers) {
				t.Fatalf("the members are %v", got)
			}
		}
	})
}

// The machine of c3 fails and is replaced under the same name. It comes back while its successor restarts.
func TestRemovedCoordinatorDoesNotPassForItsSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3)
		g.settled()
		g.stop("c3")
		old, oldDir := g.peers, g.dirs["c3"]
		admin, _ := g.admin(g.leader())
		if _, err := admin.Remove(g.ctx(), &pb.RemoveRequest{Id: "c3"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		g.peers = maps.Clone(old)
		delete(g.peers, "c3")
		g.joining("c3")
		if _, err := admin.Add(g.ctx(), &pb.AddRequest{Id: "c3", Address: g.peers["c3"]}); err != nil {
			t.Fatal(err)
		}
		g.settled()
		g.stop("c3")
		g.stop("c1")
		g.moveTo("c1", old["c1"], old)
		present, dir := g.peers, g.dirs["c3"]
		g.dirs["c3"] = oldDir
		g.moveTo("c3", old["c3"], old)
		time.Sleep(5 * time.Second)
		for _, id := range []string{"c1", "c2"} {
			if got := g.nodes[id].c.raft.Members(); !maps.Equal(got, present) {
				t.Fatalf("%s has the members %v, want %v", id, got, present)
			}
		}
		g.stop("c3")
		g.dirs["c3"] = dir // the successor may take over the address
		g.moveTo("c3", old["c3"], present)
		g.settled()
	})
}

// reinstall starts c1 without data, as a group of one.
func (g joinable) reinstall() {
	g.dirs["c1"] = g.t.TempDir()
	g.moveTo("c1", g.peers["c1"], map[string]string{})
}

func TestReinstalledCoordinatorStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newJoinable(t, 3)
		g.settled()
		g.stop("c1")
		g.reinstall()
		select {
		case err := <-g.nodes["c1"].done:
			if delete(g.nodes, "c1"); !strings.Contains(fmt.Sprint(err), "--join") {
				t.Errorf("it ends with %v", err)
			}
		case <-time.After(3 * time.Second):
			t.Error("it runs a cluster of its own")
		}
	})
}

// The other coordinators are down, so nobody stops the new cluster.
func TestMembersFollowOnlyARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newJoinable(t, 2)
		way := g.through(secure.Config{})
		anna, ben := g.enter("c1", g.token("submit", "anna"), ""), g.enter("c1", g.token("submit", "ben"), "")
		g.revoke("ben")
		parts, _ := backup(t, pb.NewGroupClient(g.admin()))
		g.stop("c1")
		g.stop("c2")
		g.reinstall()
		list := func(id *join.Identity) error {
			_, err := pb.NewJobsClient(g.dialWith(id.Security(way), "c1")).List(g.ctx(), &pb.ListRequest{})
			return err
		}
		for _, id := range []*join.Identity{anna, ben} {
			if _, err := id.Renew(g.ctx(), way, g.peers["c1"]); !errors.Is(err, join.ErrOtherCluster) || len(id.Record().Coordinators) != 2 || status.Code(list(id)) != codes.Unavailable {
				t.Errorf("%+v renews with %v, and lists with %v", id.Record(), err, list(id))
			}
		}
		if _, err := restore(t, pb.NewGroupClient(g.admin()), parts...); err != nil {
			t.Fatal(err)
		}
		g.start("c2", nil) // it calls c1 in vain
		time.Sleep(2 * time.Second)
		if list(anna) != nil || list(ben) == nil || g.nodes["c2"].c.leaderAddress() != "" {
			t.Errorf("after the restore anna gets %v, ben %v; c2 follows %q", list(anna), list(ben), g.nodes["c2"].c.leaderAddress())
		}
	})
}
