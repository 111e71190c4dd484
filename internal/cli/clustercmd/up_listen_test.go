package clustercmd

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
)

// A refusal leaves the directory fit for up without --listen.
func TestListenRefusesOtherGroups(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct{ coordinator, join, want string }{{"c1", "h:1", "already holds a cluster"}, {"c3", "", "several coordinators"}} {
		if err := os.Mkdir(filepath.Join(dir, c.coordinator), 0o700); err != nil {
			t.Fatal(err)
		}
		u := upCommand{join: c.join, config: localcluster.Config{Dir: dir}}
		if _, err := u.member(t.Context()); err == nil || !strings.Contains(err.Error(), c.want) || exists(dir, memberFileName) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// A new authority would lock out all members, and a mistyped one must not be remembered.
func TestClusterNeedsItsOwnAuthority(t *testing.T) {
	u := upCommand{authority: filepath.Join(t.TempDir(), "typo"), config: localcluster.Config{Dir: t.TempDir()}}
	if err := u.save(member{ID: "c1", Authority: "right"}); err != nil {
		t.Fatal(err)
	}
	_, err := u.member(t.Context())
	if m, _ := readMember(u.config.Dir); err == nil || !strings.Contains(err.Error(), "certificate authority is missing") || m.Authority != "right" {
		t.Errorf("%v, and it remembers %+v", err, m)
	}
}

// The name stands for a host name that /etc/hosts maps to loopback.
func TestListenRefusesANameOfLoopback(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil || l.Close() != nil {
		t.Fatal(err)
	}
	u := upCommand{listen: strings.Replace(l.Addr().String(), "127.0.0.1", "Localhost", 1)}
	if err := u.findAddresses(t.Context()); err == nil || !strings.Contains(err.Error(), "--advertise "+u.listen) {
		t.Error(err)
	}
}
