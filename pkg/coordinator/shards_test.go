package coordinator

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// submitTable uploads a table of 10,000 rows of 20 bytes, whose shards take 80 kB, and submits a job on it.
func submitTable(g *group) (*pb.SubmitResponse, *cluster.Job) {
	g.t.Helper()
	leader, dir := g.nodes[g.leader()].c, g.t.TempDir()
	leader.checker.Prepare = leader.checker.Receive
	file, table := filepath.Join(dir, "train.csv"), []byte("area,price\n")
	for i := range 10000 {
		table = fmt.Appendf(table, "%9d,%9d\n", i, i*i)
	}
	written := os.WriteFile(file, table, 0o600)
	p, err := blobstore.Pack(g.ctx(), dir, []string{file}, func(int64, int64) {})
	if err = errors.Join(written, err); err == nil {
		_, err = p.Send(g.ctx(), g.dial(g.leader()), func(int64, int64) {})
	}
	if err != nil {
		g.t.Fatal(err)
	}
	answer, err := g.jobs(g.leader()).Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte(flatsJob), DataRoot: p.ID, Overrides: []string{"data.name=null"}})
	if err != nil {
		g.t.Fatal(err)
	}
	j, _ := leader.fsm.Job(answer.JobId)
	return answer, j
}

func TestShardsDoNotEvictTheirUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, func(c *Config) { c.SentData = 250_000 })
		answer, j := submitTable(g)
		if !g.nodes[g.leader()].c.files.Blobs.Has(j.DataRoot) {
			t.Error("the upload is gone")
		}
		if j.Shards != "" || !strings.Contains(fmt.Sprint(answer.Notes), "each worker reads all data files") {
			t.Errorf("the shards are %q, the notes %q", j.Shards, answer.Notes)
		}
	})
}

func TestPreparedDataGiveWayOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tight atomic.Bool
		g := newGroup(t, 1, func(c *Config) {
			pattern := filepath.Join(c.preparedDir(), "*.entry")
			c.Faults.Full = func() bool {
				cached, _ := filepath.Glob(pattern)
				return tight.Load() && len(cached) > 0
			}
		})
		_, j := submitTable(g)
		tight.Store(true)
		if _, err := flatsUpload(t, "").Send(g.ctx(), g.dial(g.leader()), func(int64, int64) {}); err != nil {
			t.Error(err)
		}
		if !g.nodes[g.leader()].c.files.Blobs.Has(j.Shards) {
			t.Errorf("the shards %q of a queued job are gone", j.Shards)
		}
	})
}

func TestQuarantinedWorkerEncodesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		at := g.leader()
		leader := g.nodes[at].c
		g.connect(&pb.Hello{WorkerId: "faulty"})
		id := g.submit(at, "job")
		g.eventually("the job has the worker", func() bool { return len(g.get(at, id).Members) > 0 })
		j, _ := leader.fsm.Job(id)
		if _, err := leader.propose(&cluster.Mismatch{Job: id, Key: j.Key, Suspects: []string{"faulty"}, Outvoted: true}); err != nil {
			t.Fatal(err)
		}
		pool := leader.checker.NewEncoders(g.ctx(), "")
		defer pool.Close()
		if n := pool.Size(); n != 0 {
			t.Errorf("the pool takes %d tasks", n)
		}
	})
}
