package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	transport "github.com/lockstep-ml/lockstep/internal/transport/session"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestWorkerOfLowPriorityMayBeSilentForLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		g.hello(transport.WithLowPriority(t.Context()), &pb.Hello{WorkerId: "desk", Address: "127.0.0.1:1", Incarnation: "i", Edition: buildinfo.Protocol})
		l := g.nodes["c1"].c.leading.Load()
		if time.Sleep(14 * time.Second); l.sessions.AddressOf("desk") == "" {
			t.Error("it is lost after 14 s")
		}
		if time.Sleep(2 * time.Second); l.sessions.AddressOf("desk") != "" {
			t.Error("it is alive after 16 s")
		}
	})
}
