package clustercmd

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/config"
	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
)

func TestUpIgnoresTheAddressesOfDaemons(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil || l.Close() != nil {
		t.Fatal(err)
	}
	u := sharedUp{listen: l.Addr().String(), config: localcluster.Config{Dir: t.TempDir()}}
	cmd := &cobra.Command{RunE: func(cmd *cobra.Command, _ []string) error { return u.complete(cmd) }}
	for name, value := range map[string]*string{"join": &u.join, "advertise": &u.advertise, "port": new(string), "coordinators": new(string)} {
		cmd.Flags().StringVar(value, name, "", "")
	}
	config.Bind(cmd, func(name string) (string, bool) {
		value, ok := map[string]string{"LOCKSTEP_JOIN": "true", "LOCKSTEP_ADVERTISE": "127.0.0.1:7500"}[name]
		return value, ok
	})
	cmd.SetArgs([]string{})
	if err := cmd.Execute(); err != nil || u.join != "" || u.advertise != u.listen {
		t.Errorf("joins %q as %q: %v", u.join, u.advertise, err)
	}
}

// A refusal leaves the directory fit for up without --listen.
func TestListenRefusesOtherGroups(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct{ coordinator, join, want string }{{"c1", "h:1", "a cluster of its own"}, {"c3", "", "several coordinators"}} {
		if err := os.Mkdir(filepath.Join(dir, c.coordinator), 0o700); err != nil {
			t.Fatal(err)
		}
		u := sharedUp{join: c.join, config: localcluster.Config{Dir: dir}}
		if _, err := u.member(t.Context()); err == nil || !strings.Contains(err.Error(), c.want) || exists(dir, memberName) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// The name stands for a host name that /etc/hosts maps to loopback.
func TestListenRefusesANameOfLoopback(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil || l.Close() != nil {
		t.Fatal(err)
	}
	u, cmd := sharedUp{listen: strings.Replace(l.Addr().String(), "127.0.0.1", "Localhost", 1)}, &cobra.Command{}
	for _, name := range []string{"join", "advertise", "port", "coordinators"} {
		cmd.Flags().String(name, "", "")
	}
	if err := u.complete(cmd); err == nil || !strings.Contains(err.Error(), "--advertise "+u.listen) {
		t.Error(err)
	}
}
