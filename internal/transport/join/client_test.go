package join

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// listener counts the secrets that it gets.
type listener struct {
	pb.UnimplementedAdmissionServer
	heard atomic.Int32
}

func (l *listener) Join(context.Context, *pb.JoinRequest) (*pb.Credentials, error) {
	l.heard.Add(1)
	return nil, status.Error(codes.PermissionDenied, "heard it")
}

func newAuthority(t *testing.T) (dir, fingerprint string) {
	dir = t.TempDir()
	if err := secure.GenerateCA(dir, time.Now().AddDate(-2, 0, 0)); err != nil {
		t.Fatal(err)
	}
	a, err := secure.OpenAuthority(dir)
	if err != nil {
		t.Fatal(err)
	}
	return dir, a.Fingerprint()
}

func issue(t *testing.T, authority string, role secure.Role, at time.Time) *Identity {
	id, err := Issue(t.TempDir(), authority, secure.Subject{Name: "c1", Role: role}, []string{"10.0.0.1:7400"}, at)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// Only a coordinator of the token's cluster hears the secret.
func TestServerIsVerifiedFirst(t *testing.T) {
	ours, fingerprint := newAuthority(t)
	theirs, _ := newAuthority(t)
	for _, c := range []struct {
		name, issuer, shown string
		role                secure.Role
		want                string
	}{
		{"coordinator", ours, ours, secure.Machine, "heard it"},
		{"another cluster", theirs, theirs, secure.Machine, "the token is for another cluster"},
		{"another cluster that shows our authority", theirs, ours, secure.Machine, "unknown authority"},
		{"worker", ours, ours, secure.Worker, "is not a coordinator"},
		{"port of a worker", ours, "", secure.Worker, "probably a worker"},
		{"port of a worker with a certificate by hand", ours, "", secure.Machine, "probably a worker"},
		{"clock ahead", ours, ours, secure.Machine, "check the clocks"},
		{"user", ours, ours, secure.Admin, "incompatible key usage"},
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		now := time.Now()
		if c.name == "clock ahead" {
			now = now.Add(3 * time.Hour)
		}
		var conf *tls.Config
		if conf, err = secure.ServerTLS(issue(t, c.issuer, c.role, now).Security(secure.Config{}), ""); err != nil {
			t.Fatal(err)
		}
		if c.shown != "" {
			conf = secure.ForJoiners(conf, secure.Files(c.shown, "").CA)
		}
		server, ear := grpc.NewServer(grpc.Creds(credentials.NewTLS(conf))), &listener{}
		pb.RegisterAdmissionServer(server, ear)
		go func() { _ = server.Serve(l) }() // until Stop
		token := NewToken(true)
		token.Authority = fingerprint
		_, err = Join(t.Context(), Request{Dir: t.TempDir(), Coordinators: []string{l.Addr().String()}, Token: token})
		server.Stop()
		if err == nil || !strings.Contains(err.Error(), c.want) || errors.Is(err, ErrUnreachable) || (ear.heard.Load() > 0) != (c.name == "coordinator") {
			t.Errorf("%s heard %d secrets: %v", c.name, ear.heard.Load(), err)
		}
	}
}

func TestIdentity(t *testing.T) {
	authority, _ := newAuthority(t)
	id := issue(t, authority, secure.Worker, time.Now().AddDate(0, -13, 0))
	id.record.TokenID = "abcdefgh"
	if err := id.Check(time.Now().AddDate(0, -2, 0)); err != nil {
		t.Error(err)
	}
	if err := id.Check(time.Now()); err == nil || !strings.Contains(err.Error(), "expired on") || !strings.Contains(err.Error(), "lockstep join 10.0.0.1:7400 --token") {
		t.Errorf("after 13 months: %v", err)
	}
	if info, err := os.Stat(filepath.Join(id.dir, "cert-key.pem")); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("the key: %v, %v", info, err)
	}
	// A coordinator that was removed is forgotten, and an address that only the owner knows is not.
	_, err := id.learn([]string{"a:1", "b:1"}, []string{"a:1", "forwarded:1"})
	_, err2 := id.Learn([]string{"b:1", "c:1"})
	again, err3 := Load(id.dir)
	if err := errors.Join(err, err2, err3); err != nil || !slices.Equal(again.Record().Coordinators, []string{"forwarded:1", "b:1", "c:1"}) {
		t.Errorf("%v, %v", again, err)
	}
	err = Forget(id.dir)
	if files, _ := os.ReadDir(id.dir); err != nil || len(files) > 0 {
		t.Errorf("after Forget: %v, %v", files, err)
	}
}

func TestAddressThatIsNotASCII(t *testing.T) {
	if err := CheckAddresses([]string{"my_pc:7400", "büro-pc:7400"}); err == nil || !strings.Contains(err.Error(), `"büro-pc:7400": DNS and TLS allow only ASCII`) {
		t.Error(err)
	}
}
