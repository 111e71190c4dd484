package connect

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/coordinator"
)

// joinAt makes the user one who joined a new cluster some days ago.
func joinAt(t *testing.T, daysAgo int, coordinators ...string) (id *join.Identity, authority string) {
	home, authority := t.TempDir(), t.TempDir()
	t.Setenv("LOCKSTEP_HOME", home)
	then := time.Now().AddDate(0, 0, -daysAgo)
	err := secure.GenerateCA(authority, then)
	id, err2 := join.Issue(filepath.Join(home, "user"), authority, secure.Subject{Name: "anna", Role: secure.View}, coordinators, then)
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	return id, authority
}

func session(addresses, cert string) *Session {
	s := &Session{Coordinators: []string{"default:1"}, Security: secure.Config{Cert: cert}, Joined: &Joined{Addressed: func() bool { return addresses != "" }}}
	if addresses != "" {
		s.Coordinators = strings.Split(addresses, ",")
	}
	return s
}

func TestFlagsWinOverTheJoinedCluster(t *testing.T) {
	id, _ := joinAt(t, 0, "a:1", "b:1")
	stored := id.Security(secure.Config{}).Cert
	for _, c := range []struct{ addresses, cert, wantAddresses, wantCert string }{
		{"", "", "a:1,b:1", stored},
		{"joined", "", "a:1,b:1", stored},
		{"b:1", "", "b:1", stored},
		{"other:1", "", "other:1", ""},
		{"", "me.pem", "default:1", "me.pem"},
		{"a:1", "me.pem", "a:1", "me.pem"},
		{"joined", "me.pem", "a:1,b:1", "me.pem"},
	} {
		if got, err := session(c.addresses, c.cert).Resolve(); err != nil || strings.Join(got.Coordinators, ",") != c.wantAddresses || got.Security.Cert != c.wantCert {
			t.Errorf("%+v: %v with %q, %v", c, got.Coordinators, got.Security.Cert, err)
		}
	}
	joinAt(t, 400, "a:1")
	if _, err := session("", "").Resolve(); err == nil || !strings.Contains(err.Error(), "the certificate of anna expired on") {
		t.Errorf("after 400 days: %v", err)
	}
}

func TestUnusableHomeMeansNotJoined(t *testing.T) {
	t.Setenv("LOCKSTEP_HOME", os.DevNull)
	if got, err := session("", "").Resolve(); err != nil || got.Coordinators[0] != "default:1" {
		t.Errorf("%v, %v", got.Coordinators, err)
	}
}

func TestCommandsRenewTheCertificate(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	id, authority := joinAt(t, 40, l.Addr().String())
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	done := make(chan error, 1)
	go func() {
		done <- coordinator.Run(ctx, coordinator.Config{ID: "c1", Listener: l, DataDir: t.TempDir(), Authority: authority})
	}()
	defer func() { stop(); <-done }()
	for id.Security(secure.Config{}).Ends().Before(time.Now().AddDate(0, 0, 364)) { // a busy machine may take longer than renewGrace
		err := session("", "").Talk(ctx, func(ctx context.Context, c *client.Client) error {
			_, err := c.Jobs(ctx)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestHintsWhenNoCoordinatorAnswers(t *testing.T) {
	const joined, other = "127.0.0.1:1", "127.0.0.1:2"
	check := func(addresses, want string) {
		t.Helper()
		s := session(addresses, "")
		if s.Security.Dialer = refusing(0); addresses == "" {
			s.Coordinators = []string{other}
		}
		err := s.With(t.Context(), time.Millisecond, func(ctx context.Context, c *client.Client) error {
			_, err := c.Jobs(ctx)
			return err
		})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("-c %q: %v, want %q", addresses, err, want)
		}
	}
	joinAt(t, 0, joined)
	check("", "`lockstep join NEW:PORT --as user`")

	home := os.Getenv("LOCKSTEP_HOME")
	worker := filepath.Join(home, "worker")
	if err := errors.Join(os.Mkdir(worker, 0o700), os.Rename(filepath.Join(home, "user"), join.NodeDir(worker))); err != nil {
		t.Fatal(err)
	}
	for _, addresses := range []string{"", joined, JoinedCluster} {
		check(addresses, "(`lockstep token create --user NAME`), and run `lockstep join "+joined+" --token")
	}
	check(other, "`lockstep up` starts one")
}

type refusing int

func (refusing) DialContext(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("connection refused")
}
