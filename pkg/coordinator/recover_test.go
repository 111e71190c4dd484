package coordinator

import (
	"strings"
	"testing"
	"time"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// After two of three coordinators are lost with their disks, the last one keeps all jobs, and others
// can join it.
func TestSurvivorContinues(t *testing.T) {
	g := newSocketGroup(t, 3)
	id := g.submit(g.leader(), "a")
	g.eventually("all have the job", func() bool {
		for _, n := range g.nodes {
			if _, err := n.c.fsm.job(id); err != nil {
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
	refused(other, "correct --id")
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
	refused(Config{ID: "c1", Listen: conf.Listen, DataDir: t.TempDir()}, "no data of a coordinator")
}
