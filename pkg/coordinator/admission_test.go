package coordinator

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// joinable is a group with an authority from `lockstep certs`, and the administrator ada.
type joinable struct {
	*group
	dir   string
	given join.Token    // Config.Token
	ahead *atomic.Int64 // of the coordinators' clocks
	logs  *observer.ObservedLogs
}

func newJoinable(t *testing.T, size int) joinable {
	g := joinable{dir: t.TempDir(), given: join.NewToken(true), ahead: new(atomic.Int64)}
	err := errors.Join(secure.GenerateCA(g.dir, time.Now()), secure.Issue(g.dir, "c1", nil, time.Now()), secure.IssueUser(g.dir, "ada", secure.Admin, time.Now()))
	authority, err2 := secure.OpenAuthority(g.dir)
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	g.given.Authority = authority.Fingerprint()
	core, logs := observer.New(zap.InfoLevel)
	g.logs, g.group = logs, newGroup(t, size, func(c *Config) {
		c.Authority, c.Token, c.Log = g.dir, g.given.Text(), zap.New(core)
		c.Faults.Clock = func() time.Duration { return time.Duration(g.ahead.Load()) }
		if c.ID == "c1" { // the others issue their own
			c.Security = secure.Files(g.dir, "c1")
		}
	})
	return g
}

func (g joinable) admin() *grpc.ClientConn { return g.dialWith(secure.Files(g.dir, "ada"), g.leader()) }

func (g joinable) create(role, user string) (join.Token, error) {
	token := join.NewToken(user == "")
	created, err := pb.NewTokensClient(g.admin()).Create(g.ctx(), &pb.CreateTokenRequest{Id: token.ID, SecretSha256: token.Hash(), Role: role, User: user, ValidSeconds: 3600})
	token.Authority = created.GetAuthority()
	return token, err
}

func (g joinable) token(role, user string) join.Token {
	g.t.Helper()
	token, err := g.create(role, user)
	if err != nil {
		g.t.Fatal(err)
	}
	return token
}

func (g joinable) try(at string, token join.Token, name string) (*join.Identity, error) {
	return join.Join(g.ctx(), join.Request{Dir: g.t.TempDir(), Coordinators: []string{g.peers[at]}, Token: token, Name: name, Way: g.through(secure.Config{})})
}

func (g joinable) enter(at string, token join.Token, name string) *join.Identity {
	g.t.Helper()
	id, err := g.try(at, token, name)
	if err != nil {
		g.t.Fatal(err)
	}
	return id
}

// forged returns a token with the ID and the authority of another.
func forged(of join.Token) join.Token {
	token := join.NewToken(of.Worker)
	token.ID, token.Authority = of.ID, of.Authority
	return token
}

func secretOf(token join.Token) string { return token.Text()[strings.LastIndex(token.Text(), "_")+1:] }

func TestWrongTokensAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newJoinable(t, 2)
		expired := g.token("worker", "")
		g.ahead.Store(int64(61 * time.Minute))
		good, revoked, user := g.token("worker", ""), g.token("worker", ""), g.token("view", "eve")
		for _, token := range []join.Token{revoked, g.given} {
			if _, err := pb.NewTokensClient(g.admin()).Revoke(g.ctx(), &pb.RevokeTokenRequest{Id: token.ID}); err != nil {
				t.Fatal(err)
			}
		}
		invented, foreign, asUser, asWorker := forged(good), good, good, user
		invented.ID, foreign.Authority, asUser.Worker, asWorker.Worker = "aaaaaaaa", strings.Repeat("a", 26), false, true
		var texts []string
		for _, c := range []struct {
			token join.Token
			want  string
		}{
			{expired, "token " + expired.ID + " expired at 2000-01-01 01:00 UTC: ask an administrator for a new one"},
			{revoked, "token " + revoked.ID + " was revoked: ask an administrator for a new one"},
			{g.given, "was revoked"},
			{forged(good), "the cluster does not know this token"},
			{invented, "the cluster does not know this token"},
			{foreign, "the token is for another cluster"},
			{asUser, "for a worker, not for a user.*administrator.*`lockstep token create --user NAME`"},
			{asWorker, "is for a user, not for a worker"},
		} {
			_, err := g.try(g.follower(), c.token, "w")
			if err == nil || !regexp.MustCompile(c.want).MatchString(err.Error()) {
				t.Fatalf("got %v, want %q", err, c.want)
			}
			texts = append(texts, err.Error())
		}
		g.enter(g.follower(), good, "w")

		// No secret is in an error, a log or the state, and neither is the key of the authority.
		state, err := g.nodes[g.leader()].c.fsm.Clone().Snapshot()
		key, err2 := os.ReadFile(filepath.Join(g.dir, "ca-key.pem"))
		if err := errors.Join(err, err2); err != nil || !bytes.Contains(state, []byte(good.Hash())) {
			t.Fatalf("%v: the state lacks the hash: %s", err, state)
		}
		all := fmt.Sprint(texts, g.logs.All(), string(state))
		for _, secret := range []string{secretOf(good), secretOf(expired), secretOf(revoked), secretOf(user), secretOf(g.given), strings.Fields(string(key))[4]} {
			if strings.Contains(all, secret) {
				t.Errorf("%s is in %s", secret, all)
			}
		}
	})
}

// An operator may give the coordinators a token that the running cluster has created.
func TestRevokedTokenInTheSettingsStaysRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newJoinable(t, 1)
		token := g.token("worker", "")
		g.adapt = append(g.adapt, func(c *Config) { c.Token = token.Text() })
		g.stop("c1")
		g.start("c1", nil)
		if _, err := pb.NewTokensClient(g.admin()).Revoke(g.ctx(), &pb.RevokeTokenRequest{Id: token.ID}); err != nil {
			t.Fatal(err)
		}
		g.ahead.Store(int64(40 * 24 * time.Hour))
		g.token("worker", "") // makes the state forget old tokens
		if _, err := g.try("c1", token, "w"); err == nil || !strings.Contains(err.Error(), "was revoked") {
			t.Errorf("40 days later: %v", err)
		}
	})
}

// Whoever guesses is slowed down, and others are not, even at the same address.
func TestWrongTokensAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newJoinable(t, 2)
		const failureBurst, failureEvery = 5, 10 * time.Second
		target, other := g.token("worker", ""), g.token("worker", "")
		for i := range failureBurst + 2 {
			at := []string{"c1", "c2"}[i%2]
			if _, err := g.try(at, forged(target), "w"); err == nil || strings.Contains(err.Error(), "too many wrong tokens") != (i >= failureBurst) {
				t.Fatalf("guess %d: %v", i, err)
			}
		}
		if _, err := g.try("c1", target, "w"); err == nil {
			t.Error("the limit lets a right guess through")
		}
		g.enter("c1", other, "w")
		time.Sleep(failureEvery)
		g.enter("c1", target, "w")
	})
}

func TestNamesOfJoiners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newJoinable(t, 2)
		if r := g.enter("c1", g.token("submit", "anna"), "ada").Record(); r.Name != "anna" || r.Role != "submit" {
			t.Errorf("a user chose their own name: %+v", r)
		}
		for _, taken := range []string{"anna", "Ada", "admin", "page", "c2"} {
			if name := g.enter("c2", g.given, taken).Record().Name; name != taken+"-2" {
				t.Errorf("a worker that wants to be %s is %s", taken, name)
			}
		}
		names := make([]string, 12)
		var pods sync.WaitGroup
		for i := range names {
			pods.Go(func() {
				if id, err := g.try([]string{"c1", "c2"}[i%2], g.given, "pod"); err == nil {
					names[i] = id.Record().Name
				}
			})
		}
		pods.Wait()
		if slices.Sort(names); names[0] != "pod" || len(slices.Compact(names)) != 12 {
			t.Errorf("pods with one token: %q", names)
		}
		for _, user := range []string{"c1", "pod", "page", "a b"} {
			if _, err := g.create("submit", user); err == nil {
				t.Errorf("there is a token for the user %q", user)
			}
		}
		if _, err := g.create("machine", "mallory"); status.Code(err) != codes.InvalidArgument {
			t.Errorf("a token for a machine: %v", err)
		}
	})
}

// callAll calls every method of the coordinator with an empty message, and returns those that are not refused with the code.
func (g joinable) callAll(conn *grpc.ClientConn, refused codes.Code) (allowed []string) {
	for service, info := range g.nodes["c1"].c.server.GetServiceInfo() {
		for _, m := range info.Methods {
			ctx, cancel := context.WithTimeout(g.ctx(), time.Second)
			if err := conn.Invoke(ctx, "/"+service+"/"+m.Name, &pb.RenewRequest{}, &pb.RenewRequest{}); status.Code(err) != refused {
				allowed = append(allowed, strings.TrimPrefix(service, "lockstep.v1.")+"/"+m.Name)
			}
			cancel()
		}
	}
	slices.Sort(allowed)
	return allowed
}

func TestWhatJoinersMayCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newJoinable(t, 1)
		conn, err := grpc.NewClient(g.peers["c1"], g.through(secure.Config{}).DialWith(credentials.NewTLS(secure.JoinTLS(g.given.Authority, "127.0.0.1")))...)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if got := g.callAll(conn, codes.Unimplemented); !slices.Equal(got, []string{"Admission/Join"}) {
			t.Errorf("without a certificate: %q", got)
		}
		files := g.enter("c1", g.given, "w").Security(secure.Config{})
		for _, method := range g.callAll(g.dialWith(files, "c1"), codes.PermissionDenied) {
			service, _, _ := strings.Cut(method, "/")
			if !slices.Contains([]string{"Sessions", "Files", "Tunnels", "Renewal", "grpc.health.v1.Health"}, service) &&
				!slices.Contains([]string{"Storage/Commit", "Storage/MakeRoom", "Feed/Await", "Feed/Read", "KeptShards/Remake"}, method) {
				t.Errorf("a worker may call %s", method)
			}
		}
		stream, err := pb.NewSessionsClient(g.dialWith(files, "c1")).Connect(g.ctx())
		if err == nil {
			_ = stream.Send(&pb.ConnectRequest{Message: &pb.ConnectRequest_Hello{Hello: &pb.Hello{WorkerId: "other", Address: "127.0.0.1:1", Incarnation: "1", Edition: buildinfo.Protocol}}})
			_, err = stream.Recv()
		}
		if status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), "was issued to w") {
			t.Errorf("a worker takes another name: %v", err)
		}
	})
}

// The certificate of a worker passes for a coordinator's neither in Raft nor as a server.
func TestWorkerIsNotACoordinator(t *testing.T) {
	dir, data := t.TempDir(), t.TempDir()
	err := secure.GenerateCA(dir, time.Now())
	id, err2 := join.Issue(data, dir, secure.Subject{Name: "c1", Role: secure.Worker, Hosts: []string{"127.0.0.1"}}, nil, time.Now())
	if err := errors.Join(err, err2, secure.Issue(dir, "c1", nil, time.Now())); err != nil {
		t.Fatal(err)
	}
	for _, files := range []secure.Config{secure.Files(dir, "c1"), id.Security(secure.Config{})} {
		real := files.Cert == secure.Files(dir, "c1").Cert
		g := startGroup(t, nil, 1, func(c *Config) { c.Security = files })
		conf, err := secure.ClientTLS(files)
		if err != nil {
			t.Fatal(err)
		}
		trusting := conf()
		trusting.InsecureSkipVerify = true
		if err := dialAsCoordinator(g.peers["c1"], trusting); (err == nil) != real {
			t.Errorf("%s in Raft: %v", files.Cert, err)
		}
		for client, want := range map[secure.Config]bool{secure.Files(dir, "c1"): real, secure.Files(dir, "c1").ToWorkers(): true} {
			if _, err := pb.NewGroupClient(g.dialWith(client, "c1")).State(g.ctx(), &pb.StateRequest{}); (err == nil) != want {
				t.Errorf("%s as a server for %+v: %v", files.Cert, client, err)
			}
		}
		g.stop("c1")
	}
}

func TestJoinAndRenewAfterLosingTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, way := newJoinable(t, 3), secure.Config{}
		way = g.through(way)
		token, first := g.token("worker", ""), g.leader()
		ids := []*join.Identity{g.enter(first, token, "w"), g.enter(first, g.token("submit", "anna"), "")}
		g.stop(first)
		ids = append(ids, g.enter(g.follower(), token, "w"))
		if r := ids[2].Record(); r.Name != "w-2" || len(r.Coordinators) != 3 {
			t.Errorf("%+v", r)
		}
		if _, err := pb.NewCertificatesClient(g.admin()).Revoke(g.ctx(), &pb.RevokeRequest{Name: "w-2"}); err != nil {
			t.Fatal(err)
		}
		for _, days := range []time.Duration{29, 31} {
			g.ahead.Store(int64(days * 24 * time.Hour))
			for _, id := range ids[:2] {
				before := id.Security(way).Ends()
				if renewed, err := id.Renew(g.ctx(), way); err != nil || renewed != (days == 31) || id.Security(way).Ends().After(before) != renewed {
					t.Errorf("%s after %d days: %t, %v", id.Record().Name, days, renewed, err)
				}
			}
			if _, err := ids[2].Renew(g.ctx(), way); !errors.Is(err, join.ErrRefused) {
				t.Errorf("a revoked certificate after %d days: %v", days, err)
			}
		}
		if _, err := pb.NewJobsClient(g.dialWith(ids[1].Security(way), g.follower())).List(g.ctx(), &pb.ListRequest{}); err != nil {
			t.Errorf("the renewed certificate: %v", err)
		}
		if _, err := pb.NewRenewalClient(g.admin()).Renew(g.ctx(), &pb.RenewRequest{}); status.Code(err) != codes.FailedPrecondition {
			t.Errorf("a certificate from lockstep certs renews: %v", err)
		}
	})
}

// The steps of docs/reference/clusters.md#rotating-the-authority take those who have joined to a new authority.
func TestRotateAuthority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, next := newJoinable(t, 1), t.TempDir()
		way, id := g.through(secure.Config{}), g.enter("c1", g.given, "w")
		g.adapt = append(g.adapt, func(c *Config) { c.Security, c.Token = secure.Config{}, "" })
		if err := secure.GenerateCA(next, time.Now()); err != nil {
			t.Fatal(err)
		}
		read := func(dir, name string) []byte {
			text, _ := os.ReadFile(filepath.Join(dir, name)) // otherwise the coordinator does not start
			return text
		}
		for i, step := range []struct {
			file string
			text []byte
		}{{"ca.pem", append(read(g.dir, "ca.pem"), read(next, "ca.pem")...)}, {"ca-key.pem", read(next, "ca-key.pem")}, {"ca.pem", read(next, "ca.pem")}} {
			if err := os.WriteFile(filepath.Join(g.dir, step.file), step.text, 0o600); err != nil {
				t.Fatal(err)
			}
			g.stop("c1")
			g.start("c1", nil)
			if renewed, err := id.Renew(g.ctx(), way); err != nil || renewed != (i == 1) {
				t.Fatalf("step %d: %t, %v", i+1, renewed, err)
			}
		}
		if id.Security(way).Trusts(g.given.Authority) {
			t.Error("the worker still trusts the old authority")
		}
	})
}
