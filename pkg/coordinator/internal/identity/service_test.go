package identity

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// alone is a group of one that cannot be dialed.
type alone struct{}

func (alone) Members() raftnode.Peers                        { return raftnode.Peers{"c1": "c1:1"} }
func (alone) LeaderAddress() string                          { return "" }
func (alone) NotMember() string                              { return "" }
func (alone) Dial(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// newService returns a service whose state has had the operations, and a worker's request to join it.
func newService(t *testing.T, ops ...cluster.Op) (*Service, *pb.JoinRequest) {
	dir, state, token, saved := t.TempDir(), cluster.NewState(), join.NewToken(true), raft.NewInmemStore()
	must(0, errors.Join(secure.GenerateCA(dir, time.Now()), saved.Set([]byte(idsKey), []byte{})))
	token.Authority = must(secure.OpenAuthority(dir)).Fingerprint()
	s := must(Open(Config{
		Settings: Settings{ID: "c1", Authority: dir, Token: token.Text(), Security: secure.Files(dir, "c1"), Now: time.Now},
		Log:      zap.NewNop(), Group: alone{}, Saved: saved,
		Read:    func(f func(*cluster.State)) { f(state) },
		Changed: func() <-chan struct{} { return nil },
		Propose: func(op cluster.Op) (string, error) { return state.Apply(cluster.Command{At: time.Now(), Op: op}) },
		Status:  func(err error) error { return err },
		Caller:  func(context.Context) (string, *x509.Certificate) { return "ada", nil },
		Leads:   func() bool { return true },
		Workers: func() []string { return nil },
	}))
	for _, op := range ops {
		must(s.conf.Propose(op))
	}
	must(0, s.EnsureID())
	key := must(x509.MarshalPKIXPublicKey(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)).Public()))
	return s, &pb.JoinRequest{TokenId: token.ID, Secret: token.Text()[strings.LastIndex(token.Text(), "_")+1:], Worker: true, Name: "w", PublicKey: key}
}

func enter(t *testing.T, s *Service, r *pb.JoinRequest) *x509.Certificate {
	return secure.Certificates(must(s.admission.Join(t.Context(), r)).Certificate)[0]
}

func job() cluster.Op { return &cluster.Submit{Name: "a", Lanes: 1, MinWorkers: 1, MaxWorkers: 1} }

func TestWhoIsAdmitted(t *testing.T) {
	own, r := newService(t)
	other, _ := newService(t)
	upgraded, _ := newService(t, job())
	joined := enter(t, own, r)
	released := &x509.Certificate{PublicKey: joined.PublicKey, NotBefore: joined.NotBefore, Subject: pkix.Name{OrganizationalUnit: []string{"lockstep renews", "lockstep role submit"}}}
	renewed := func(c *x509.Certificate) *x509.Certificate {
		return must(must(own.authority()).Renew(c, nil, time.Now()))
	}
	for name, c := range map[string]struct {
		cert *x509.Certificate
		want [3]bool
	}{
		"joined":             {joined, [3]bool{true, false, false}},
		"joined and renewed": {renewed(joined), [3]bool{true, false, false}},
		"of 0.5":             {released, [3]bool{false, false, true}},
		"of 0.5 and renewed": {renewed(released), [3]bool{false, false, true}},
		"by hand":            {&x509.Certificate{}, [3]bool{true, true, true}},
	} {
		for i, s := range []*Service{own, other, upgraded} {
			if err := s.Admit(t.Context(), c.cert); (err == nil) != c.want[i] {
				t.Errorf("%s at cluster %d: %v", name, i, err)
			}
		}
	}
}

func TestWhoMayRestore(t *testing.T) {
	own, r := newService(t)
	empty, _ := newService(t)
	used, _ := newService(t, job())
	released, old := newService(t, &cluster.SetID{ID: "sixteen2letters2"})
	for cert, want := range map[*x509.Certificate][3]bool{enter(t, own, r): {true, false, false}, enter(t, released, old): {true, true, false}, {}: {true, true, true}} {
		for i, s := range []*Service{own, empty, used} {
			if err := s.AdmitToRestore(t.Context(), cert); (err == nil) != want[i] {
				t.Errorf("a member of %q at cluster %d: %v", secure.ClusterOf(cert), i, err)
			}
		}
	}
}

func TestIDHoldsWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, r := newService(t)
		cert, restarted := enter(t, s, r), s.conf
		restarted.Read = func(f func(*cluster.State)) { f(cluster.NewState()) }
		if err := must(Open(restarted)).Admit(t.Context(), cert); status.Code(err) != codes.Unavailable {
			t.Errorf("before the id is saved: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		must(0, s.Run(ctx))
		if err := must(Open(restarted)).Admit(t.Context(), cert); err != nil {
			t.Error(err)
		}
	})
}

func TestOnlyAnUnusedClusterGivesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, used := range []bool{false, true} {
			s, _ := newService(t)
			if used {
				must(s.conf.Propose(job()))
			}
			s.Claimed("c2:1")
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if err := s.Run(ctx); (err == nil) != used {
				t.Errorf("used %t: %v", used, err)
			}
			cancel()
		}
	})
}

// Raft applies the id before the jobs, so a used cluster looks unused while it starts.
func TestClusterDoesNotGiveWayWhileItStarts(t *testing.T) {
	s, _ := newService(t)
	s.conf.Leads = func() bool { return false }
	if s.Claimed("c2:1"); len(s.claimed) > 0 {
		t.Error("it stops")
	}
}

func TestRevokeCoversCertificateAndToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, r := newService(t)
		cert := enter(t, s, r)
		must((&certificates{Service: s}).Revoke(t.Context(), &pb.RevokeRequest{Name: "w"}))
		if _, err := s.admission.Join(t.Context(), r); status.Code(err) != codes.PermissionDenied || !s.revocations()[0].Covers(cert) {
			t.Errorf("joining again: %v; revoked: %v", err, s.revocations())
		}
	})
}

func TestGuessesCountByNetwork(t *testing.T) {
	s, r := newService(t)
	now := time.Now()
	for i := range failureBurst + 1 {
		from := fmt.Sprint("2001:db8::", i+1)
		if _, err := s.admission.authenticate(&pb.JoinRequest{TokenId: r.TokenId, From: from}, now); (status.Code(err) == codes.ResourceExhausted) != (i == failureBurst) {
			t.Errorf("guess from %s: %v", from, err)
		}
	}
	r.From = "2001:db8:1::1"
	if _, err := s.admission.authenticate(r, now); err != nil {
		t.Errorf("from another network: %v", err)
	}
}

// A worker that joined after the backup is known only from its calls.
func TestReturnedWorkerKeepsItsName(t *testing.T) {
	returned := cluster.Identity{Name: "w", Role: secure.Worker.String(), Expires: time.Now().Add(time.Hour)}
	s, r := newService(t, &cluster.PutIdentity{Identity: returned})
	if name := enter(t, s, r).Subject.CommonName; name != "w-2" {
		t.Errorf("another machine joins as %s", name)
	}
}
