package coordinator

import (
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Every coordinator serves the log of every node, and its own even when there is no quorum.
func TestNodeLog(t *testing.T) { synctest.Test(t, testNodeLog) }

func testNodeLog(t *testing.T) {
	g := newGroup(t, 3)
	leader := g.leader()
	read := func(at, node string) (string, error) {
		r, err := pb.NewNodeLogsClient(g.dial(at)).NodeLog(g.ctx(), &pb.NodeLogRequest{NodeId: node})
		return r.GetText(), err
	}

	g.connect(&pb.Hello{WorkerId: "old"})
	w := g.connect(&pb.Hello{WorkerId: "w1"})
	for _, piece := range []string{"first\nsec", "ond\n"} {
		w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_Heartbeat{Heartbeat: &pb.Heartbeat{Log: []byte(piece)}}})
	}
	ids := []string{"c1", "c2", "c3"}
	for _, at := range ids {
		g.eventually("the worker's log", func() bool {
			text, _ := read(at, "w1")
			return text == "first\nsecond\n"
		})
		for _, node := range ids {
			if text, err := read(at, node); !strings.Contains(text, node+"\tcoordinator started") {
				t.Errorf("%s gives this log of %s: %q, %v", at, node, text, err)
			}
		}
		for node, want := range map[string]codes.Code{"none": codes.NotFound, "old": codes.FailedPrecondition} {
			if _, err := read(at, node); status.Code(err) != want {
				t.Errorf("%s, asked for %s: %v", at, node, err)
			}
		}
	}

	survivor := g.follower()
	for _, id := range ids {
		if id != survivor {
			g.crash(id)
		}
	}
	if text, err := read(survivor, survivor); text == "" {
		t.Errorf("no log without a quorum: %v", err)
	}
	if _, err := read(survivor, leader); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("the log of a coordinator that is down: %v", err)
	}
}
