package sim

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func TestEviction(t *testing.T) {
	tier.From(t, tier.CI)
	calm := run(t, &schedule{workers: 1})
	for name, c := range map[string]struct {
		workers int
		budget  int64
		play    func(*scenario)
	}{
		"succeeded jobs":      {2, smallBudget, succeededJobs},
		"deleted job":         {1, 0, deletedAfterRestart},
		"cancelled job":       {1, tinyBudget, evictedAndResumed},
		"undelivered model":   {1, tinyBudget, undeliveredModel},
		"model of 0.2":        {1, 0, unadoptedModel},
		"job of other worker": {2, 0, finishedElsewhere},
	} {
		t.Run(name, func(t *testing.T) {
			dir := folder(t)
			writeData(t, dir)
			synctest.Test(t, func(t *testing.T) {
				s := &scenario{newCluster(t, zap.NewNop(), dir, site{coordinators: 1, workers: c.workers, equip: func(m *machine) { m.budget = c.budget }}), calm}
				c.play(s)
				s.check(s.client.Close())
				s.restartAll()
				s.stop()
			})
		})
	}
}

// A small budget holds a few models, and a tiny one only the shards of a job.
const smallBudget, tinyBudget = 8 << 10, 700

// left returns the files of a worker that match a pattern, once it has had time to evict.
func (s *scenario) left(worker, pattern string) []string {
	time.Sleep(3 * time.Second)
	found, err := filepath.Glob(filepath.Join(s.machines[worker].disk, "data", pattern))
	s.check(err)
	return found
}

func (s *scenario) keeps(worker string, checkpoints, models int) {
	s.t.Helper()
	if k, m := s.left(worker, "checkpoints/*/*"), s.left(worker, "models/*.safetensors"); len(k) != checkpoints || len(m) != models {
		s.t.Errorf("%s has %v and %v, want %d checkpoints and %d models", worker, k, m, checkpoints, models)
	}
}

func (s *scenario) cachedBytes(worker string) (bytes int64) {
	s.check(filepath.Walk(filepath.Join(s.machines[worker].disk, "data"), func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() && info.Name() != "lock" {
			bytes += info.Size()
		}
		return err
	}))
	return bytes
}

// Every rank drops the checkpoints of a job that has succeeded, and its models and shards stay within the budget.
func succeededJobs(s *scenario) {
	first := s.submit("workers.min=2")
	s.delivers(first)
	s.keeps("w2", 0, 1)
	for i := range 8 {
		writeTable(s.t, filepath.Join(s.dir, "train.csv"), 8+i)
		s.succeeds(s.submit("workers.min=2", "epochs=1", fmt.Sprint("seed=", i)))
		for _, w := range []string{"w1", "w2"} {
			if left, bytes := s.left(w, "checkpoints/*"), s.cachedBytes(w); len(left) > 0 || bytes > smallBudget {
				s.t.Errorf("after job %d, %s has %d bytes, and %v", i, w, bytes, left)
			}
		}
	}
	if left := s.left("w1", "models/"+first+".*.safetensors"); len(left) > 0 {
		s.t.Errorf("the oldest model is left: %v", left)
	}
	s.delivers(first)
}

// A worker that has only the model of a job still deletes it with the job.
func deletedAfterRestart(s *scenario) {
	id := s.submit()
	s.delivers(id)
	s.keeps("w1", 0, 1)
	s.terminate(fault{who: "w1"})
	s.check(s.client.Delete(s.t.Context(), id))
	s.restartAll()
	if left := s.left("w1", "models/*"); len(left) > 0 {
		s.t.Errorf("left of a deleted job: %v", left)
	}
}

// A job trains although it exceeds the budget. It continues although the leader counts on an evicted checkpoint.
func evictedAndResumed(s *scenario) {
	id := s.submit()
	s.reaches(id, 7)
	_, err := s.client.Cancel(s.t.Context(), id)
	s.check(err)
	s.keeps("w1", 0, 0)
	_, err = s.client.Resume(s.t.Context(), id)
	s.check(err)
	s.delivers(id)
}

// A finished training for which the coordinators have no room outlasts any budget, and a restart.
func undeliveredModel(s *scenario) {
	id := s.submit()
	s.reaches(id, 1)
	s.fill(true, "c1")
	s.warns(id, "the model cannot be stored yet")
	s.kill(fault{who: "w1"})
	s.restartAll()
	time.Sleep(21 * time.Minute)
	s.fill(false, "c1")
	s.delivers(id)
	s.repeated(0, 0)
	s.keeps("w1", 0, 0)
}

// A model that an earlier release left on a worker stays until the coordinators have it.
func unadoptedModel(s *scenario) {
	id := s.submit()
	s.delivers(id)
	s.terminate(fault{who: "w1"})
	s.check(os.Remove(s.left("w1", "models/*.copy")[0]))
	s.damage("c1")
	s.fill(true, "c1")
	s.machines["w1"].budget = 1
	s.restartAll()
	time.Sleep(11 * time.Minute)
	s.keeps("w1", 0, 1)
	s.fill(false, "c1")
	time.Sleep(11 * time.Minute)
	s.keeps("w1", 0, 0)
	s.delivers(id)
}

// A worker that was away when its job succeeded drops the checkpoints when it returns.
func finishedElsewhere(s *scenario) {
	id := s.submit()
	j := s.until(id, "a stored checkpoint", func(j *pb.Job) bool { return slices.ContainsFunc(j.GetCheckpoints(), (*pb.Checkpoint).GetStored) })
	away := j.GetMembers()[0].GetWorkerId()
	s.kill(fault{who: away})
	s.delivers(id)
	s.keeps(away, 1, 0)
	s.restartAll()
	s.keeps(away, 0, 0)
}
