package coordinator

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// After two of three coordinators are lost with their disks, the last one keeps all jobs, and others
// can join it.
func TestSurvivorContinues(t *testing.T) {
	g := newSocketGroup(t, 3)
	id := g.submit(g.leader(), "a")
	g.eventually("all have the job", func() bool {
		for _, n := range g.nodes {
			if _, err := n.c.fsm.Job(id); err != nil {
				return false
			}
		}
		return true
	})
	conf := Config{ID: "c1", Listen: g.peers["c1"], Peers: g.peers, DataDir: g.dirs["c1"], noSync: true}
	refused := func(conf Config, why string) {
		t.Helper()
		if _, err := ForgetOthers(conf); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%v, want: %s", err, why)
		}
	}
	refused(conf, "another coordinator is using")
	g.stop("c1")
	refused(conf, "still answers")
	g.stop("c2")
	g.stop("c3")
	other := conf
	other.ID, other.Peers = "c9", nil
	refused(other, "Set --id")
	left, err := ForgetOthers(conf)
	if err != nil {
		t.Fatal(err)
	}
	if left.Jobs != 1 || time.Since(left.Last) > time.Minute {
		t.Errorf("%+v, want one job, and a decision of just now", left)
	}
	g.start("c1", nil) // with the former --peers
	if leader := g.leader(); leader != "c1" || g.get(leader, id).Id != id {
		t.Errorf("%s leads", leader)
	}
	g.joining("c4")
	group, _ := g.admin("c1")
	if _, err := group.Add(g.ctx(), &pb.AddRequest{Id: "c4", Address: g.peers["c4"]}); err != nil {
		t.Error(err)
	}
	refused(Config{ID: "c1", Listen: conf.Listen, DataDir: t.TempDir()}, "does not contain a coordinator's data")
}

// refusal returns the error with which a stopped node refuses to start.
func (g *group) refusal(id string) string {
	l := g.listen(g.peers[id])
	defer l.Close()
	return fmt.Sprint(Run(g.ctx(), Config{ID: id, Listener: l, Peers: g.peers, DataDir: g.dirs[id], Security: g.through(secure.Config{}), noSync: true}))
}

// c1 and c2 are a quorum of the former group. A successor may have the name of one.
func TestForgottenCoordinatorsStop(t *testing.T) {
	for _, successor := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, 3)
			g.settled()
			for id := range g.peers {
				g.stop(id)
			}
			old, dir := g.peers, g.dirs["c1"]
			if _, err := ForgetOthers(Config{ID: "c3", Listen: old["c3"], DataDir: g.dirs["c3"], Security: g.through(secure.Config{}), noSync: true}); err != nil {
				t.Fatal(err)
			}
			g.start("c3", nil)
			if admin, _ := g.admin(g.leader()); successor {
				g.peers = map[string]string{"c3": old["c3"]}
				g.joining("c1")
				if _, err := admin.Add(g.ctx(), &pb.AddRequest{Id: "c1", Address: g.peers["c1"]}); err != nil {
					t.Fatal(err)
				}
				g.nodes["successor"], g.peers, g.dirs["c1"] = g.nodes["c1"], old, dir
			}
			g.start("c1", nil)
			g.start("c2", nil)
			for _, id := range []string{"c1", "c2"} {
				select {
				case err := <-g.nodes[id].done:
					delete(g.nodes, id)
					if !strings.Contains(fmt.Sprint(err), "the coordinator at "+old["c3"]+" was recovered with --forget-others, and has continued without "+id) {
						t.Errorf("%s ends with %v", id, err)
					}
				case <-time.After(patient):
					t.Fatalf("successor %t: %s keeps running", successor, id)
				}
			}
			g.submit("c3", "next")
			g.stop("c3")
			if why := g.refusal("c2"); !strings.Contains(why, "--forget-others") {
				t.Errorf("while the survivor is down, c2 ends with %s", why)
			}
		})
	}
}

func TestRemovedCoordinatorSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3)
		g.settled()
		gone := g.follower()
		admin, _ := g.admin(g.leader())
		if _, err := admin.Remove(g.ctx(), &pb.RemoveRequest{Id: gone}); err != nil {
			t.Fatal(err)
		}
		g.eventually("word of the removal", func() bool { return g.nodes[gone].c.raft.NotMember() != "" })
		g.stop(gone)
		if why := g.refusal(gone); !strings.Contains(why, gone+" was removed") || !strings.Contains(why, "move "+g.dirs[gone]) {
			t.Error(why)
		}
		member := g.leader()
		g.stop(member)
		if g.dirs[gone] = g.dirs[member]; !strings.Contains(g.refusal(gone), "--id") || strings.Contains(g.refusal(gone), "away") {
			t.Errorf("with the data of a member: %s", g.refusal(gone))
		}
	})
}

func TestCoordinatorRemovedWhileDownStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3)
		g.settled()
		gone := g.follower()
		g.stop(gone)
		admin, _ := g.admin(g.leader())
		if _, err := admin.Remove(g.ctx(), &pb.RemoveRequest{Id: gone}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(patient) // the leader gives up telling it
		for _, when := range []string{"beside its group", "alone"} {
			if why := g.refusal(gone); !strings.Contains(why, gone+" was removed") {
				t.Errorf("%s it ends with %s", when, why)
			}
			for id := range g.nodes {
				g.stop(id)
			}
		}
	})
}

// Only the majority has a job, and no worker its model.
func TestForgottenMajorityHandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3)
		g.settled()
		g.stop("c3")
		j := newLoRAJob(g)
		j.succeed(g.leader())
		g.stop("c1")
		g.stop("c2")
		if _, err := ForgetOthers(Config{ID: "c3", Listen: g.peers["c3"], DataDir: g.dirs["c3"], Security: g.through(secure.Config{}), noSync: true}); err != nil {
			t.Fatal(err)
		}
		g.start("c3", nil)
		if id := g.submit(g.leader(), "lora"); id == j.id {
			t.Errorf("%s was given twice", id)
		}
		if why := g.refusal("c1"); !strings.Contains(why, "move "+g.dirs["c1"]+" away, and start with --join "+g.peers["c3"]) {
			t.Error(why)
		}
		j.downloads("the model", j.model, func(w io.Writer) error { return g.backupClient().Download(g.ctx(), j.id, w) })
		g.stop("c3")
		if why := g.refusal("c1"); !strings.Contains(why, "Do not delete "+g.dirs["c1"]) || !strings.Contains(why, j.id) {
			t.Errorf("while the survivor is down: %s", why)
		}
	})
}
