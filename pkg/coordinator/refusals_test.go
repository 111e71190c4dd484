package coordinator

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestWorkersOfAnotherEditionAreNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		id := g.submit("c1", "a")
		l := g.nodes["c1"].c.leading.Load()
		for range 2 {
			if _, err := l.sessions.Enter(g.ctx(), &pb.Hello{WorkerId: "old", Version: "0.1", Edition: 1}); err == nil {
				t.Fatal("it was admitted")
			}
		}
		g.eventually("the reason", func() bool { return strings.Contains(g.get("c1", id).Reason, "refused for their version: old (") })
		if all := l.sessions.List(); len(all) != 1 || all[0].Alive || all[0].Version != "0.1" || !strings.Contains(all[0].Incompatible, "protocol 1,") {
			t.Errorf("workers: %v", all)
		}
		w := g.connect(&pb.Hello{WorkerId: "old"})
		w.assignment()
		w.cancel()
		time.Sleep(time.Second)
		if all := l.sessions.List(); len(all) != 1 || all[0].Alive || all[0].Incompatible != "" {
			t.Errorf("upgraded, and then lost: %v", all)
		}
	})
}
