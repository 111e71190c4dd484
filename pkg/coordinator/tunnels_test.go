package coordinator

import (
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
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
