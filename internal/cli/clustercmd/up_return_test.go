package clustercmd

import (
	"errors"
	"io"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/connection/home"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
)

func TestRenamedMachineRunsTheClusterOfItsAddress(t *testing.T) {
	const at = "192.0.2.1:7400"
	for _, c := range []struct {
		folder, stored, listen string
		running, want          bool
	}{
		{"cluster", at, "192.0.2.1", false, true},
		{"cluster@former", at, at, false, true},
		{"cluster", at, at, true, false},
		{"cluster", at, "192.0.2.1:7410", false, false},
		{"cluster", at, "192.0.2.2", false, false},
		{"cluster", "127.0.0.1:7400", "127.0.0.1", false, false},
	} {
		t.Setenv("LOCKSTEP_HOME", t.TempDir())
		h, err := home.Open()
		_, claimed := home.Home{Dir: h.Dir, Machine: "former"}.Claim(home.Cluster)
		before := upCommand{config: localcluster.Config{Dir: filepath.Join(h.Dir, c.folder)}}
		var lock io.Closer
		if err == nil {
			lock, err = lockDir(before.config.Dir)
		}
		if err := errors.Join(err, claimed, before.save(member{ID: "c2", Peers: map[string]string{"c2": c.stored}})); err != nil {
			t.Fatal(err)
		}
		if c.running {
			defer lock.Close()
		} else {
			lock.Close()
		}
		if err := (&upCommand{listen: c.listen}).reclaim(); err != nil || (h.Find(home.Cluster) == before.config.Dir) != c.want {
			t.Errorf("%+v: it uses %s: %v", c, h.Find(home.Cluster), err)
		}
	}
}
