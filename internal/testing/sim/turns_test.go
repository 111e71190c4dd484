package sim

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestTurns(t *testing.T) {
	tier.From(t, tier.CI)
	calm := run(t, &schedule{workers: 1})
	for name, c := range map[string]struct {
		workers int
		play    func(*scenario)
	}{
		"three suspensions": {1, threeSuspensions}, "ring": {3, suspendedRing}, "lost member": {3, memberLostWhileSaving}, "lost leader": {2, leaderLostWhileSaving},
		"drain": {2, drainedWorker}, "drain with a full disk": {2, drainedFullWorker}, "drain into a full store": {2, drainedIntoFullStore},
		"labels": {2, labelledWorker}, "full store": {1, fullStore},
	} {
		t.Run(name, func(t *testing.T) {
			dir := folder(t)
			writeData(t, dir)
			synctest.Test(t, func(t *testing.T) {
				s := &scenario{newCluster(t, zap.NewNop(), dir, site{coordinators: 3, workers: c.workers}), calm}
				time.Sleep(3 * time.Second) // until all workers are there, so that a job of one gets w1
				c.play(s)
				s.check(s.client.Close())
				s.restartAll()
				s.stop()
			})
		})
	}
}

// noCheckpoints leaves a job only the checkpoints of its suspensions.
const noCheckpoints = "checkpoint.every=100"

// interrupt submits a job of higher priority that needs all workers, and returns when the other job is suspended.
func (s *scenario) interrupt(id string) (urgent string) {
	urgent = s.submit("priority=1", "epochs=1", fmt.Sprint("workers.min=", s.workers))
	s.until(id, "suspension", func(j *pb.Job) bool { return strings.HasPrefix(j.GetReason(), "suspended") })
	return urgent
}

// committed returns the number of steps that a worker has done, in all jobs.
func (s *scenario) committed(worker string) int {
	return audittest.Committed(s.t, filepath.Join(s.machines[worker].disk, "audit"))
}

func threeSuspensions(s *scenario) {
	id := s.submit(noCheckpoints)
	for range 3 {
		s.until(id, "its turn", func(j *pb.Job) bool { return j.GetState() == pb.JobState_JOB_STATE_RUNNING })
		urgent := s.interrupt(id)
		s.until(id, "who has the worker", func(j *pb.Job) bool { return strings.HasSuffix(j.GetReason(), "other jobs: 1 on "+urgent) })
		s.succeeds(urgent)
	}
	if j := s.delivers(id); j.GetGeneration() != 4 || s.committed("w1") != 15+3*5 {
		s.t.Errorf("%d generations, %d steps", j.GetGeneration(), s.committed("w1"))
	}
}

// The checkpoint reaches the coordinators while the other job trains, so the workers may be lost afterwards.
func suspendedRing(s *scenario) {
	id := s.submit(noCheckpoints, "workers.min=3")
	s.reaches(id, 2)
	urgent := s.interrupt(id)
	j := s.until(id, "a stored checkpoint", func(j *pb.Job) bool { return slices.ContainsFunc(j.GetCheckpoints(), (*pb.Checkpoint).GetStored) })
	if steps(j) < 2 {
		s.t.Errorf("suspended at step %d", steps(j))
	}
	s.loseWorkers()
	s.restartAll()
	s.succeeds(urgent)
	s.delivers(id)
}

func memberLostWhileSaving(s *scenario) {
	id := s.submit(noCheckpoints, "workers.min=2")
	s.reaches(id, 4)
	s.machines["w2"].hung.Store(true)
	urgent := s.interrupt(id)
	s.kill(fault{who: "w2"})
	s.machines["w2"].hung.Store(false)
	s.restartAll()
	s.succeeds(urgent)
	s.delivers(id)
	if n := s.committed("w1"); n > 15+5+1 {
		s.t.Errorf("w1 has done %d steps", n)
	}
}

func leaderLostWhileSaving(s *scenario) {
	id := s.submit(noCheckpoints, "workers.min=2")
	s.reaches(id, 2)
	s.machines["w1"].write.Store(int64(5 * time.Second))
	urgent := s.interrupt(id)
	s.killAll("c")
	s.restartAll()
	time.Sleep(10 * time.Second)
	s.machines["w1"].write.Store(0)
	s.succeeds(urgent)
	s.delivers(id)
	if n := s.committed("w1"); n != 15+5 {
		s.t.Errorf("w1 has done %d steps", n)
	}
}

// drainAndLose drains the only member of a job, and destroys it as soon as the cluster says that it may.
func (s *scenario) drainAndLose(id string) {
	s.reaches(id, 3)
	s.check(s.client.Drain(s.t.Context(), "w1"))
	s.until(id, "the end of draining", func(*pb.Job) bool {
		nodes, err := s.client.Nodes(s.t.Context())
		return err == nil && nodes.Workers[0].Drained && !nodes.Workers[0].Draining
	})
	s.fill(false, "w1")
	s.loseDisk(fault{who: "w1"})
	s.restartAll()
	if j := s.delivers(id); len(j.GetMembers()) != 1 || j.Members[0].WorkerId != "w2" || s.committed("w1")+s.committed("w2") != 15 {
		s.t.Errorf("%v finished; w1 has done %d steps, and w2 %d", j.GetMembers(), s.committed("w1"), s.committed("w2"))
	}
}

func drainedWorker(s *scenario) {
	s.drainAndLose(s.submit(noCheckpoints, "workers.max=1"))
	id := s.submit("workers.min=2")
	s.until(id, "the reason", func(j *pb.Job) bool { return strings.Contains(j.GetReason(), "drained: w1") })
	s.check(s.client.Undrain(s.t.Context(), "w1"))
	s.delivers(id)
	if err := s.client.Drain(s.t.Context(), "w3"); err == nil || !strings.Contains(err.Error(), `no worker "w3"`) {
		s.t.Errorf("draining an unknown worker: %v", err)
	}
}

func drainedFullWorker(s *scenario) {
	id := s.submit(noCheckpoints, "workers.max=1")
	s.reaches(id, 1)
	s.fill(true, "w1")
	s.drainAndLose(id)
}

// The job says why its checkpoint does not arrive, and continues elsewhere once it has.
func drainedIntoFullStore(s *scenario) {
	id := s.submit("workers.max=1")
	s.fill(true, "c1", "c2", "c3")
	s.warns(id, "not enough storage space")
	s.check(s.client.Drain(s.t.Context(), "w1"))
	s.until(id, "suspension", func(j *pb.Job) bool { return strings.HasPrefix(j.GetReason(), "suspended, waiting for w1") })
	s.warns(id, "not enough storage space")
	s.fill(false, "c1", "c2", "c3")
	if j := s.delivers(id); len(j.GetWarnings()) > 0 || s.committed("w1")+s.committed("w2") != 15 {
		s.t.Errorf("warnings %q; w1 has done %d steps, and w2 %d", j.GetWarnings(), s.committed("w1"), s.committed("w2"))
	}
}

// A worker without the label of a dataset gets none of it, not even to examine the model when the other is gone.
func labelledWorker(s *scenario) {
	_, err := s.client.AddLabelledData(s.t.Context(), "patients", []string{"private"}, map[string]string{"train.csv": filepath.Join(s.dir, "train.csv")}, nil)
	s.check(err)
	id := submit(s.t, s.client, "", []string{"data.name=patients"})
	s.until(id, "the reason", func(j *pb.Job) bool { return strings.Contains(j.GetReason(), "--label private") })
	s.terminate(fault{who: "w2"})
	s.machines["w2"].labels = []string{"private"}
	s.restartAll()
	s.delivers(id)
	s.kill(fault{who: "w2"})
	time.Sleep(5 * time.Second)
	if d, err := s.client.Describe(s.t.Context(), id); err != nil || d.Problem == "" {
		s.t.Errorf("examined: %v, %v", d, err)
	}
	copied := s.submit() // uploads the same file
	s.until(copied, "the reason", func(j *pb.Job) bool { return strings.Contains(j.GetReason(), "--label private") })
	if bytes := s.cachedBytes("w1") - bytesBelow(filepath.Join(s.machines["w1"].disk, "data", "memos")); bytes > 100 {
		s.t.Errorf("w1 has %d bytes", bytes)
	}
}

// A full store refuses a job, names what to delete, and deletes nothing.
func fullStore(s *scenario) {
	first := submit(s.t, s.client, s.dir, nil)
	s.delivers(first)
	models, err := filepath.Glob(filepath.Join(s.machines["w1"].disk, "data", "models", "*.safetensors"))
	s.check(err)
	model, err := os.Stat(models[0])
	s.check(err)
	time.Sleep(2 * time.Second) // until its checkpoint is deleted
	s.killAll("c")
	for _, m := range s.machines {
		m.store = model.Size() + 10
	}
	s.restartAll()
	time.Sleep(3 * time.Second) // until all coordinators have read their logs
	request := &pb.SubmitRequest{JobYaml: []byte(jobFile), DataRoot: s.dir}
	_, refused := s.client.Submit(s.t.Context(), request)
	_, unsent := s.client.SendData(s.t.Context(), s.dir, []string{filepath.Join(s.dir, "train.csv")}, nil)
	for _, err := range []error{refused, unsent} {
		if err == nil || !strings.Contains(err.Error(), "`lockstep delete` frees "+first) {
			s.t.Errorf("got %v", err)
		}
	}
	s.delivers(first)
	s.check(s.client.Delete(s.t.Context(), first))
	larger := &pb.SubmitRequest{JobYaml: []byte(strings.Replace(jobFile, "dense: 3", "dense: 5", 1)), DataRoot: s.dir}
	if _, err := s.client.Submit(s.t.Context(), larger); err == nil || !strings.Contains(err.Error(), "the model needs") {
		s.t.Errorf("a model that is a few bytes too large: %v", err)
	}
	s.delivers(submit(s.t, s.client, s.dir, nil))
}
