package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/transport/localuser"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func TestOnlyNewDirectoriesArePrivate(t *testing.T) {
	fresh, old := filepath.Join(t.TempDir(), "new"), t.TempDir()
	if err := os.WriteFile(filepath.Join(old, "raft.db"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for start := range 2 {
		for dir, want := range map[string]bool{fresh: localuser.Supported(), old: false} {
			if got, err := PrivateByDefault(dir); got != want || err != nil {
				t.Errorf("start %d in %s: got %t and %v, want %t", start+1, dir, got, err, want)
			}
		}
	}
}

func TestFlagsThatChooseAccess(t *testing.T) {
	for line, want := range map[string]bool{"": false, "--threads=2": false, "--listen=127.0.0.1:7400": true, "--private=false": true, "--authority=ca": true} {
		flags := Coordinator(nn.Kinds{}).Flags()
		if err := flags.Parse(strings.Fields(line)); err != nil {
			t.Fatal(err)
		}
		if got := choosesAccess(flags); got != want {
			t.Errorf("%q: got %t, want %t", line, got, want)
		}
	}
}

func TestPrivateNeedsLoopback(t *testing.T) {
	c := common{private: true}
	if _, err := c.listenIfPrivate(zap.NewNop(), "0.0.0.0:0", secure.Config{}); err == nil || !strings.Contains(err.Error(), "not a loopback address") {
		t.Errorf("got %v", err)
	}
}
