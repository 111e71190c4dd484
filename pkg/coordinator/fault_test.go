package coordinator

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The data directory of one group cannot be used for another by mistake.
func TestDataDirectoryOfAnotherGroup(t *testing.T) { synctest.Test(t, testDataDirectoryOfAnotherGroup) }

func testDataDirectoryOfAnotherGroup(t *testing.T) {
	g := newGroup(t, 1)
	g.leader()
	g.stop("c1")
	for _, peers := range []map[string]string{
		{"c1": "127.0.0.1:1", "c2": "127.0.0.1:2", "c3": "127.0.0.1:3"}, {"c2": "127.0.0.1:2"},
	} {
		conf := Config{ID: "c2", Listen: "127.0.0.1:0", Peers: peers, DataDir: g.dirs["c1"], noSync: true}
		err := Run(g.ctx(), conf)
		if err == nil || !strings.Contains(err.Error(), "the coordinators c1, but --peers") {
			t.Errorf("%v: %v", peers, err)
		}
	}
	g.start("c1", nil)
	g.leader()
}

// A forwarded call does not wait for a leader that hangs once there is another.
func TestForwardedCallEndsWithTheLeadership(t *testing.T) {
	synctest.Test(t, testForwardedCallEndsWithTheLeadership)
}

func testForwardedCallEndsWithTheLeadership(t *testing.T) {
	g := newGroup(t, 1)
	g.leader()
	c := g.nodes["c1"].c
	began := time.Now()
	err := c.forward.whileLeads(g.ctx(), "127.0.0.1:1", func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	})
	if status.Code(err) != codes.Unavailable || time.Since(began) > 2*time.Second {
		t.Errorf("got %v after %s", err, time.Since(began))
	}
	failed := errors.New("failed")
	if err := c.forward.whileLeads(g.ctx(), g.peers["c1"], func(context.Context) error { return failed }); err != failed {
		t.Errorf("got %v", err)
	}
}

// A worker gets heartbeats from its coordinator even if there are no orders.
func TestCoordinatorShowsThatItIsAlive(t *testing.T) {
	synctest.Test(t, testCoordinatorShowsThatItIsAlive)
}

func testCoordinatorShowsThatItIsAlive(t *testing.T) {
	g := newGroup(t, 1)
	w := g.connect(&pb.Hello{WorkerId: "w1"})
	g.eventually("heartbeats", func() bool { return w.beats.Load() >= 3 })
}

// The start fails if a newer program wrote the log, instead of a panic later.
func TestLogOfANewerProgram(t *testing.T) { synctest.Test(t, testLogOfANewerProgram) }

func testLogOfANewerProgram(t *testing.T) {
	g := newGroup(t, 1)
	g.submit("c1", "a")
	g.stop("c1")
	n, err := raftnode.Open(Config{ID: "c1", Peers: g.peers, DataDir: g.dirs["c1"], noSync: true}.withDefaults().raftNode(replica.New()))
	if err != nil {
		t.Fatal(err)
	}
	s := n.Log()
	last, err := s.LastIndex()
	if err := errors.Join(err, s.StoreLog(&raft.Log{Index: last + 1, Term: 9, Data: []byte(`{"v":1,"kind":"start","op":{"hue":3}}`)}), n.Close()); err != nil {
		t.Fatal(err)
	}
	err = Run(g.ctx(), Config{ID: "c1", Peers: g.peers, Listen: "127.0.0.1:0", DataDir: g.dirs["c1"]})
	for _, want := range []string{g.dirs["c1"], "newer version", "start that version", `"hue"`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q in it", err, want)
		}
	}
}
