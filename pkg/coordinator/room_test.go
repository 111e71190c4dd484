package coordinator

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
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

func TestCheckRoomSaysWhetherATableMustBeCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, func(c *Config) { c.SentData = 100_000 })
		conn := g.dial(g.leader())
		for rows, want := range map[int]bool{1_000: true, 10_000: false} {
			root := t.TempDir()
			table := filepath.Join(root, "train.csv")
			if err := os.WriteFile(table, []byte(strings.Repeat("1,2\n", rows)), 0o600); err != nil {
				t.Fatal(err)
			}
			upload, err := blobstore.PackPlaced(t.Context(), root, []string{table}, nil, func(_, _ int64) {})
			if err == nil {
				_, err = upload.SendList(g.ctx(), conn)
			}
			if err != nil {
				t.Fatal(err)
			}

			answer, err := pb.NewUploadsClient(conn).CheckRoom(g.ctx(), &pb.SubmitRequest{DataRoot: upload.ID, JobYaml: []byte(flatsJob)})
			if err != nil || answer.Ample != want {
				t.Errorf("%d rows: got %v and %v, want ample = %v", rows, answer, err, want)
			}
		}
	})
}
