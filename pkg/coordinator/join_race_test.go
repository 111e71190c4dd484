package coordinator

import (
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestOneOfTwoJoinersGetsTheName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, func(c *Config) {
			if c.ID == "twin" {
				c.ID, c.Peers = "c2", map[string]string{"c1": c.Peers["c1"], "c2": c.Peers["twin"]}
			}
		})
		group, _ := g.admin(g.leader())
		g.joining("c2")
		g.joining("twin")
		addresses, errs := []string{g.peers["c2"], g.peers["twin"]}, make([]error, 2)
		var calls sync.WaitGroup
		for i, address := range addresses {
			calls.Go(func() { _, errs[i] = group.Add(t.Context(), &pb.AddRequest{Id: "c2", Address: address}) })
		}
		if calls.Wait(); errs[0] != nil {
			addresses[0], addresses[1], errs[0], errs[1] = addresses[1], addresses[0], errs[1], errs[0]
		}
		if errs[0] != nil || status.Code(errs[1]) != codes.FailedPrecondition {
			t.Fatalf("the two calls end with %v", errs)
		}
		leader := g.nodes[g.leader()].c.raft
		for _, address := range addresses { // as calls that have waited in vain do
			if err := leader.Retract("c2", address, patient); err != nil {
				t.Error(err)
			}
		}
		if leader.Promote("c2", addresses[1], patient) == nil {
			t.Error("the loser gets the winner's vote")
		}
		if time.Sleep(time.Second); !maps.Equal(leader.Voters(), map[string]string{"c1": g.peers["c1"], "c2": addresses[0]}) {
			t.Errorf("the voters are %v, and c2 has joined at %s", leader.Voters(), addresses[0])
		}
	})
}
