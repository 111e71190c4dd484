package coordinator

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

// The store has room for one model with its base, but not for two.
func TestAdmissionCountsABaseOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, func(c *Config) { c.SentData = 3_000_000 })
		c := g.nodes[g.leader()].c
		for i, want := range []struct {
			base cluster.Base
			err  error
		}{{cluster.Base{ID: "a"}, nil}, {cluster.Base{ID: "a"}, nil}, {cluster.Base{ID: "b"}, blobstore.ErrFull}, {cluster.Base{ID: "b", InPlace: true}, nil}} {
			op := &cluster.Submit{Name: "lora", Lanes: 1, MinWorkers: 1, MaxWorkers: 1, Parameters: 1_000_000, Base: want.base}
			op.Base.Bytes = 1_900_000
			err := c.files.EnsureRoom(op)
			if err == nil {
				_, err = c.propose(op)
			}
			if !errors.Is(err, want.err) {
				t.Errorf("job %d: %v, want %v", i+1, err, want.err)
			}
		}
	})
}
