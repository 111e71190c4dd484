package coordinator

import (
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestRemoteWorkerCannotAdvertiseLoopback(t *testing.T) {
	synctest.Test(t, testRemoteWorkerCannotAdvertiseLoopback)
}

func testRemoteWorkerCannotAdvertiseLoopback(t *testing.T) {
	g := newGroup(t, 1)
	l := g.nodes[g.leader()].c.leading.Load()
	for _, c := range []struct {
		from, to, advertised string
		refused              bool
	}{
		{"192.0.2.2", "192.0.2.1", "127.0.0.1:7500", true},
		{"192.0.2.2", "192.0.2.1", "localhost:7500", true},
		{"2001:db8::2", "2001:db8::1", "[::1]:7500", true},
		{"192.0.2.2", "192.0.2.1", "192.0.2.2:7500", false},
		{"192.0.2.1", "192.0.2.1", "127.0.0.1:7500", false},
		{"127.0.0.1", "127.0.0.2", "127.0.0.1:7500", false},
	} {
		ctx := peer.NewContext(t.Context(), &peer.Peer{Addr: &net.TCPAddr{IP: net.ParseIP(c.from)}, LocalAddr: &net.TCPAddr{IP: net.ParseIP(c.to)}})
		_, err := l.enter(ctx, &pb.Hello{WorkerId: "w1", Address: c.advertised, Edition: buildinfo.Edition})
		if (err != nil) != c.refused || c.refused && (status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), "--listen")) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
