package coordinator

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestHandoverNamesALiveSuccessor(t *testing.T) {
	for _, dead := range []string{"c1", "c2", "c3"} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, 3)
			g.leader()
			time.Sleep(5 * time.Second) // all logs are equal
			g.crash(dead)

			before := g.leader()
			if err := g.nodes[before].c.transferLeadership(g.ctx()); err != nil {
				t.Errorf("without %s: %v", dead, err)
			}
			g.eventually("another leader", func() bool { return g.leader() != before })
		})
	}
}

func TestRemovalSaysThatItsTimeHasRunOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3)
		leader, request := g.leader(), &pb.RemoveRequest{Id: g.follower()}
		tellsNobody := func(context.Context, any) (any, error) { return &pb.RemoveResponse{}, nil }
		if answer, err := g.nodes[leader].c.dismissUnary(t.Context(), request, nil, tellsNobody); err != nil || !answer.(*pb.RemoveResponse).Unaware {
			t.Errorf("a member that does not learn of it: %v, %v", answer, err)
		}

		if answer, err := pb.NewGroupClient(g.dial(leader)).Remove(g.ctx(), request); err != nil || answer.Unaware {
			t.Errorf("a member that does: %v, %v", answer, err)
		}
	})
}
