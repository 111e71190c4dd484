package daemon

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func TestPrivateByDefault(t *testing.T) {
	for name, c := range map[string]struct {
		file, flag    string // a file that the data directory already has, and a flag of the node
		exposed, want bool
	}{
		"a new directory":                  {"", "", true, true},
		"a new file system":                {"lost+found", "", true, true},
		"--private=false":                  {"", "--private=false", true, false},
		"TLS or a public address":          {"", "", false, false},
		"an open coordinator":              {"raft.db", "", true, false},
		"an open worker":                   {"lock", "", true, false},
		"an open coordinator and the flag": {"raft.db", "--private", true, true},
	} {
		dir := t.TempDir()
		// The second start finds the files that the node has written since the first.
		for start, file := range []string{c.file, "raft.db"} {
			if file != "" {
				if err := os.WriteFile(filepath.Join(dir, file), nil, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			var p privacy
			flags := pflag.NewFlagSet("", pflag.ContinueOnError)
			p.addFlags(flags)
			if err := errors.Join(flags.Parse(strings.Fields(c.flag)), p.applyDefault(flags, dir, c.exposed)); err != nil {
				t.Fatal(err)
			}
			if p.private != c.want {
				t.Errorf("%s, start %d: private is %t, want %t", name, start+1, p.private, c.want)
			}
		}
	}
}

func TestPageTokenNeedsTLSOrAPrivateNode(t *testing.T) {
	for _, open := range [][]string{{"--private=false"}, {"--insecure", "--listen=:7400", "--advertise=127.0.0.1:7400"}} {
		dir := t.TempDir()
		cmd := Coordinator(nn.Kinds{})
		cmd.SetArgs(append(open, "--data-dir", dir, "--page-token", filepath.Join(dir, "token")))
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		if err := cmd.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), "--page-token needs TLS") {
			t.Errorf("%v: %v", open, err)
		}
	}
}

func TestPrivateNeedsLoopback(t *testing.T) {
	c := privacy{private: true}
	if _, err := c.listenIfPrivate(zap.NewNop(), "0.0.0.0:0", secure.Config{}); err == nil || !strings.Contains(err.Error(), "requires a loopback address") {
		t.Errorf("got %v", err)
	}
}
