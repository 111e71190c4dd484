package coordinator

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func (g joinable) revoke(name string) (tokenIDs []string) {
	g.t.Helper()
	answer, err := pb.NewCertificatesClient(g.admin()).Revoke(g.ctx(), &pb.RevokeRequest{Name: name})
	if err != nil {
		g.t.Fatal(err)
	}
	return answer.TokenIds
}

// renew calls Renew at a follower, if there is one.
func (g joinable) renew(id *join.Identity) bool {
	g.t.Helper()
	renewed, err := id.Renew(g.ctx(), g.through(secure.Config{}), g.peers[g.follower()])
	if err != nil {
		g.t.Fatalf("%s: %v", id.Record().Name, err)
	}
	return renewed
}

func (g joinable) wantIdentities(want ...string) {
	g.t.Helper()
	answer, err := pb.NewIdentitiesClient(g.admin()).ListIdentities(g.ctx(), &pb.ListIdentitiesRequest{})
	var got []string
	for _, id := range answer.GetIdentities() {
		got = append(got, fmt.Sprint(id.Name, " ", id.Role, " ", id.TokenId, " ", id.Expires.AsTime().Format("2006-01"), " revoked=", id.Revoked != nil))
	}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		g.t.Errorf("%v; -want +got:\n%s", err, diff)
	}
}

func TestRevokedDoNotReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newJoinable(t, 3)
		spare, other, annas, unused := g.token("worker", ""), g.token("worker", ""), g.token("submit", "anna"), g.token("view", "anna")
		laptop, gpu := g.enter("c1", g.given, "laptop"), g.enter("c2", g.given, "gpu")
		g.enter("c3", annas, "")
		laptop.SetSpareToken(spare.ID)
		g.renew(laptop)
		for range 2 { // a client repeats a call whose answer was lost
			if diff := cmp.Diff([]string{spare.ID, g.given.ID}, g.revoke("laptop")) + cmp.Diff([]string{annas.ID, unused.ID}, g.revoke("anna")); diff != "" {
				t.Errorf("revoked tokens, -want +got:\n%s", diff)
			}
		}
		first := g.leader()
		g.stop(first)
		g.leader()
		g.start(first, nil)
		for _, token := range []join.Token{g.given, spare, annas, unused} {
			if _, err := g.try(g.leader(), token, "another-name"); err == nil || !strings.Contains(err.Error(), "was revoked") {
				t.Errorf("%v: %v", token, err)
			}
		}
		g.enter(g.leader(), other, "new")
		g.ahead.Store(int64(40 * 24 * time.Hour))
		if !g.renew(gpu) {
			t.Error("a worker that has joined with the revoked token does not renew")
		}
		g.wantIdentities("anna submit "+annas.ID+" 2000-12 revoked=true", "gpu worker "+g.given.ID+" 2001-02 revoked=false",
			"laptop worker "+g.given.ID+" 2000-12 revoked=true", "new worker "+other.ID+" 2000-12 revoked=false")
	})
}

// Release 0.4 issued the same certificates, and kept no identities.
func TestIdentityAppearsWhenItCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newJoinable(t, 2)
		id, err := join.Issue(t.TempDir(), g.dir, secure.Subject{Name: "ben", Role: secure.View}, []string{g.peers["c1"]}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		g.wantIdentities()
		g.renew(id)
		g.wantIdentities("ben view  2000-12 revoked=false")
		time.Sleep(time.Second)
		log := g.nodes[g.leader()].c.raft
		before := log.LastIndex()
		if g.renew(id); log.LastIndex() != before {
			t.Error("a call without news has added to the log")
		}
	})
}
