package sim

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// shardedRows makes a table of 48 shards, which shardedJob reads in 8 steps per epoch.
const shardedRows = 65_500

var shardedJob = []string{"global_batch=8192", "epochs=1", "model=[{dense: 1}]"}

// writeUniqueRows writes a table in which no two shards are equal.
func writeUniqueRows(t *testing.T, file string) {
	text := []byte("a,b,y\n")
	for i := range shardedRows {
		text = fmt.Appendf(text, "%d.5,%d,%d\n", i/7, i%7, i%5)
	}
	if err := os.WriteFile(file, text, 0o644); err != nil {
		t.Fatal(err)
	}
}

// files returns the names of the files in a folder of a machine's data directory.
func (c *cluster) files(id, folder string) (names []string) {
	entries, _ := os.ReadDir(filepath.Join(c.machines[id].disk, "data", folder)) // it may not exist yet
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// shards returns the shards that the leaders have prepared.
func (c *cluster) shards() (names []string) {
	for id := range c.peers {
		for _, file := range c.files(id, "prepared") {
			if name, ok := strings.CutSuffix(file, ".shard"); ok {
				names = append(names, name)
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// stored returns how many of the shards a machine has in its blob store.
func (c *cluster) stored(id string) (n int) {
	all := c.shards()
	for _, name := range slices.Concat(c.files(id, "sent/files"), c.files(id, "shards/files")) {
		if slices.Contains(all, name) {
			n++
		}
	}
	return n
}

// parsedNothing fails the test if a worker has fetched the upload or prepared data itself.
func (s *scenario) parsedNothing() {
	for id, m := range s.machines {
		if own := slices.Concat(s.files(id, "sent/files"), s.files(id, "cache")); m.worker && len(own) > 0 {
			s.t.Errorf("%s has %v", id, own)
		}
	}
}

func (s *scenario) succeeds(id string) *pb.Job {
	return s.until(id, "success", func(j *pb.Job) bool { return j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED })
}

// Of an upload, a worker fetches only the weights that the job starts from.
func TestWorkerFetchesOnlyWeights(t *testing.T) {
	dir := folder(t)
	writeData(t, dir)
	var weights bytes.Buffer
	err := safetensors.Write(&weights, []safetensors.Tensor{{Name: "0.bias", Shape: []int{3}, F32: []float32{1, 2, 3}}}, nil)
	if err := errors.Join(err, os.WriteFile(filepath.Join(dir, "w.safetensors"), weights.Bytes(), 0o644)); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		s := &scenario{cluster: newCluster(t, zap.NewNop(), dir, site{coordinators: 1, workers: 1})}
		root, err := s.client.SendData(t.Context(), dir, []string{filepath.Join(dir, "train.csv"), filepath.Join(dir, "w.safetensors")}, nil)
		s.check(err)
		s.reaches(submit(t, s.client, root, []string{"start.weights=w.safetensors"}), 2)
		for file, want := range map[string]bool{"train.csv": false, "w.safetensors": true} {
			content, err := os.ReadFile(filepath.Join(dir, file))
			if has := slices.Contains(s.files("w1", "sent/files"), fmt.Sprintf("%x", sha256.Sum256(content))); err != nil || has != want {
				t.Errorf("the worker has %s: %v, want %v; %v", file, has, want, err)
			}
		}
		s.check(s.client.Close())
		s.stop()
	})
}

func TestShards(t *testing.T) {
	tier.From(t, tier.CI)
	var calm string
	for _, c := range []struct {
		name    string
		workers int
		play    func(*scenario) (job string)
	}{
		{"quarters", 4, quarters}, {"lost leader", 0, shardsOutliveTheLeader},
		{"unreachable holder", 0, shardsFromBehindNAT}, {"full disk", 1, shardsInMemory}, {"collected", 0, collectedShards}, {"no room", 1, noRoomForShards},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := folder(t)
			writeUniqueRows(t, filepath.Join(dir, "train.csv"))
			synctest.Test(t, func(t *testing.T) {
				s := &scenario{cluster: newCluster(t, zap.NewNop(), dir, site{coordinators: 3, workers: c.workers})}
				id := c.play(s)
				if got := s.succeeds(id).GetWeightsSha256(); calm == "" {
					calm = got
				} else if got != calm {
					t.Errorf("the model is %s, want %s", got, calm)
				}
				time.Sleep(3 * time.Second)
				s.check(s.client.Delete(t.Context(), id))
				time.Sleep(3 * time.Second)
				for id := range s.peers {
					if n := s.stored(id); n > 0 {
						t.Errorf("%s keeps %d shards of a deleted job", id, n)
					}
				}
				s.check(s.client.Close())
				s.restartAll()
				s.stop()
			})
		})
	}
}

// In one epoch each of four workers fetches a quarter of the shards, and the two that it shares with its neighbours.
// They are counted while the model is saved, because afterwards one worker reads all to examine it.
func quarters(s *scenario) string {
	workers := []string{"w1", "w2", "w3", "w4"}
	for _, w := range workers {
		s.machines[w].write.Store(int64(500 * time.Millisecond))
	}
	id := s.submit(append(shardedJob, "workers.min=4", "workers.verify=0")...)
	if j := s.until(id, "the last step", func(j *pb.Job) bool { return steps(j) == 8 }); j.GetState() != pb.JobState_JOB_STATE_RUNNING {
		s.t.Errorf("the job is %s already", j.GetState())
	}
	s.parsedNothing()
	all := len(s.shards())
	for _, w := range workers {
		if n := s.stored(w); all < 40 || n < all/4 || n > all/4+2 {
			s.t.Errorf("%s has fetched %d of %d shards", w, n, all)
		}
	}
	return id
}

// Once a job is queued, it needs neither the leader that prepared it nor the files in its data root.
func shardsOutliveTheLeader(s *scenario) string {
	id := submit(s.t, s.client, s.dir, shardedJob)
	for c := range s.peers {
		if len(s.files(c, "prepared")) > 0 {
			s.kill(fault{who: c})
		}
	}
	s.check(os.Remove(filepath.Join(s.dir, "train.csv")))
	s.addWorkers(2)
	s.succeeds(id)
	s.parsedNothing()
	time.Sleep(3 * time.Second)
	s.restartAll()
	time.Sleep(10 * time.Second)
	return id
}

// A newcomer gets shards that only a worker behind NAT has, through the relay.
func shardsFromBehindNAT(s *scenario) string {
	s.nat = []string{"w1", "w2"}
	s.addWorkers(1)
	s.succeeds(s.submit(shardedJob...))
	id := s.submit(append(shardedJob, "workers.min=2")...)
	time.Sleep(3 * time.Second)
	for c := range s.peers {
		for _, name := range s.shards() {
			s.check(os.RemoveAll(filepath.Join(s.machines[c].disk, "data", "sent", "files", name)))
		}
	}
	s.addWorkers(1)
	if s.succeeds(id); s.stored("w2") == 0 {
		s.t.Error("w2 has fetched no shards")
	}
	s.parsedNothing()
	s.check(s.client.Delete(s.t.Context(), "sim-1"))
	return id
}

func shardsInMemory(s *scenario) string {
	s.fill(true, "w1")
	id := s.submit(shardedJob...)
	if s.succeeds(id); s.stored("w1") > 0 {
		s.t.Error("shards on a full disk")
	}
	return id
}

// A job whose shards were evicted while it was cancelled can be resumed.
func collectedShards(s *scenario) string {
	id := s.submit(shardedJob...)
	_, err := s.client.Cancel(s.t.Context(), id)
	s.check(err)
	time.Sleep(3 * time.Second)
	for c := range s.peers {
		for _, name := range s.shards()[:3] {
			s.check(os.RemoveAll(filepath.Join(s.machines[c].disk, "data", "sent", "files", name)))
		}
	}
	_, err = s.client.Resume(s.t.Context(), id)
	s.check(err)
	s.addWorkers(1)
	return id
}

// If the coordinators have no room for its shards, a job says so, and runs as those of earlier releases do.
func noRoomForShards(s *scenario) string {
	s.killAll("c")
	for _, m := range s.machines {
		m.store = 100_000
	}
	s.restartAll()
	r, err := s.client.Submit(s.t.Context(), &pb.SubmitRequest{JobYaml: []byte(jobFile), FileName: "job.yaml", DataRoot: s.dir, Overrides: shardedJob})
	if notes := strings.Join(r.GetNotes(), "\n"); err != nil || !strings.Contains(notes, "each worker reads all data files") || !strings.Contains(notes, "--sent-data") {
		s.t.Errorf("%v: %s", err, notes)
	}
	return r.GetJobId()
}
