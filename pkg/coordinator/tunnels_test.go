package coordinator

import (
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/transport/tunnel"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestRelayServesOnlyAdmittedUnreachableWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		client := pb.NewTunnelsClient(g.dialWith(g.machine, g.leader()))
		g.connect(&pb.Hello{WorkerId: "w1", Incarnation: "i"})
		callee := g.connect(&pb.Hello{WorkerId: "w2"})
		go func() {
			for m := range callee.orders {
				_, _ = client.Answer(metadata.NewOutgoingContext(t.Context(), tunnel.Request{Ticket: m.GetCallback().GetTicket()}.Metadata()))
			}
		}()
		for r, want := range map[tunnel.Request]codes.Code{
			{Ticket: "a", Callee: "w2", Caller: "stranger", Incarnation: "i"}: codes.PermissionDenied,
			{Ticket: "b", Callee: "w2", Caller: "w1", Incarnation: "old"}:     codes.PermissionDenied,
			{Ticket: "c", Callee: "stranger", Caller: "w1", Incarnation: "i"}: codes.Unavailable,
			{Ticket: "d", Callee: "w2", Caller: "w1", Incarnation: "i"}:       codes.FailedPrecondition, // both are reachable
		} {
			stream, err := client.Open(metadata.NewOutgoingContext(t.Context(), r.Metadata()))
			if err == nil {
				_, err = stream.Recv()
			}
			if status.Code(err) != want {
				t.Errorf("%+v: got %v, want %s", r, err, want)
			}
		}
	})
}

// The leader is on two networks, and reaches a worker on each.
func TestRelayBetweenNetworks(t *testing.T) {
	through := func(network byte) *session {
		ctx := peer.NewContext(t.Context(), &peer.Peer{
			Addr: &net.TCPAddr{IP: net.IPv4(10, network, 0, 2)}, LocalAddr: &net.TCPAddr{IP: net.IPv4(10, network, 0, 1), Port: 7400},
		})
		return &session{reach: newReachability(ctx, &pb.Hello{}, nil)}
	}
	if l := new(leader); !l.mayRelay(through(1), through(2)) || l.mayRelay(through(1), through(1)) {
		t.Error("want a relay between two networks, and none within one")
	}
}

func TestJoinedWorkersOpenTunnelsUnderTheirOwnName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newJoinable(t, 1)
		client := pb.NewTunnelsClient(g.dialWith(g.enter("c1", g.given, "w").Security(secure.Config{}), "c1"))
		stream, err := client.Open(metadata.NewOutgoingContext(t.Context(), tunnel.Request{Ticket: "a", Callee: "w2", Caller: "other"}.Metadata()))
		if err == nil {
			_, err = stream.Recv()
		}
		if err == nil || !strings.Contains(err.Error(), "was issued to w") {
			t.Errorf("under another name: %v", err)
		}
	})
}
