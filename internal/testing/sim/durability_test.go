package sim

import (
	"bytes"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	"github.com/lockstep-ml/lockstep/internal/testing/disktest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// scenario is a cluster of three coordinators with an uploaded job, for faults with coordinates.
type scenario struct {
	*cluster
	calm string
}

// submit uploads the data and submits the job.
func (s *scenario) submit(settings ...string) string {
	root, err := s.client.SendData(s.t.Context(), s.dir, []string{filepath.Join(s.dir, "train.csv")}, nil)
	s.check(err)
	return submit(s.t, s.client, root, settings)
}

func (s *scenario) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Error(err)
	}
}

// until returns the job as soon as it meets a condition.
func (s *scenario) until(id, what string, holds func(*pb.Job) bool) (job *pb.Job) {
	s.t.Helper()
	for began := time.Now(); time.Since(began) < 2*time.Minute; time.Sleep(100 * time.Millisecond) {
		if job, _ = s.client.Job(s.t.Context(), id); holds(job) {
			return job
		}
	}
	s.t.Errorf("waited in vain for %s: %v", what, job)
	return job
}

func (s *scenario) reaches(id string, step int64) {
	s.until(id, "progress", func(j *pb.Job) bool { return steps(j) >= step })
}

func steps(j *pb.Job) int64 {
	return int64(j.GetCursor().GetEpoch())*j.GetStepsPerEpoch() + j.GetCursor().GetStep()
}

func (s *scenario) warns(id, text string) *pb.Job {
	return s.until(id, text, func(j *pb.Job) bool { return strings.Contains(strings.Join(j.GetWarnings(), "\n"), text) })
}

// delivers fails the test unless the job succeeds and its model downloads with the calm run's hash.
func (s *scenario) delivers(id string) *pb.Job {
	job := s.until(id, "success", func(j *pb.Job) bool { return j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED })
	download(s.t, s.client, id, s.calm)
	return job
}

// repeated fails the test unless w1 has repeated a number of steps within the bounds.
func (s *scenario) repeated(atLeast, atMost int) {
	if n := audittest.Committed(s.t, filepath.Join(s.machines["w1"].disk, "audit")) - 15; n < atLeast || n > atMost {
		s.t.Errorf("%d steps were repeated, want %d to %d", n, atLeast, atMost)
	}
}

func (s *scenario) fill(full bool, ids ...string) {
	for _, id := range ids {
		s.machines[id].full.Store(full)
	}
}

func TestDurability(t *testing.T) {
	tier.From(t, tier.CI)
	calm := run(t, &schedule{workers: 1})
	for _, c := range []struct {
		name    string
		workers int
		play    func(*scenario)
	}{
		{"drain", 1, drain}, {"lost workers", 1, lostWorkers}, {"lost checkpoint", 1, lostCheckpoint},
		{"full worker", 1, fullWorker}, {"full coordinators", 1, fullCoordinators},
		{"damaged model", 2, damagedModel}, {"damaged upload", 1, damagedUpload}, {"scrub", 1, scrub},
		{"replaced coordinators", 1, replacedCoordinators}, {"faulty worker", 3, faultyWorker},
		{"NaN of one worker", 3, faultyNaN}, {"divergence", 3, divergence}, {"small store", 1, smallStore}, {"drain at the end", 2, drainAtTheEnd},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := folder(t)
			writeData(t, dir)
			synctest.Test(t, func(t *testing.T) {
				s := &scenario{newCluster(t, zap.NewNop(), dir, site{coordinators: 3, workers: c.workers}), calm}
				c.play(s)
				s.check(s.client.Close())
				s.restartAll()
				s.stop()
			})
		})
	}
}

// A worker that stops hands over its last step.
func drain(s *scenario) {
	id := s.submit("checkpoint.every=100")
	s.reaches(id, 6)
	s.terminate(fault{who: "w1"})
	s.loseWorkers()
	s.restartAll()
	s.delivers(id)
	s.repeated(0, 0)
}

// New workers continue from the durable checkpoint, and the progress goes back to it.
func lostWorkers(s *scenario) {
	id := s.submit()
	s.reaches(id, 7)
	s.loseWorkers()
	s.restartAll()
	s.until(id, "the checkpoint's progress", func(j *pb.Job) bool { return steps(j) == 4 })
	s.delivers(id)
	s.repeated(3, 3)
}

// Without any intact checkpoint the job begins again.
func lostCheckpoint(s *scenario) {
	id := submit(s.t, s.client, s.dir, nil)
	s.reaches(id, 7)
	s.loseWorkers()
	s.damage("c1", "c2", "c3")
	s.restartAll()
	s.delivers(id)
	s.repeated(7, 7)
}

// Checkpoints and the model reach the coordinators from memory.
func fullWorker(s *scenario) {
	id := s.submit()
	s.reaches(id, 1)
	s.fill(true, "w1")
	s.warns(id, syscall.ENOSPC.Error())
	s.until(id, "a stored checkpoint", func(j *pb.Job) bool { return slices.ContainsFunc(j.GetCheckpoints(), (*pb.Checkpoint).GetStored) })
	s.delivers(id)
	s.repeated(0, 0)
}

// A job does not succeed while only a minority has room for its model, and loses nothing.
func fullCoordinators(s *scenario) {
	id := s.submit()
	s.fill(true, "c1", "c2")
	s.warns(id, "the model cannot be stored yet")
	time.Sleep(3 * time.Minute)
	if j := s.warns(id, "free space"); j.GetState() != pb.JobState_JOB_STATE_RUNNING || j.GetGeneration() != 1 {
		s.t.Errorf("without a quorum for the model the job is %v", j)
	}
	s.fill(false, "c2")
	s.delivers(id)
	s.repeated(0, 0)
}

// Any intact copy repairs the others. Without one, nothing is delivered until a backup is restored.
func damagedModel(s *scenario) {
	id := s.submit("workers.min=2")
	s.delivers(id)
	var saved, wrong bytes.Buffer
	s.check(s.client.Download(s.t.Context(), id, &saved))
	s.damage("c1", "c2", "c3", "w1")
	s.delivers(id)
	time.Sleep(10 * time.Second)
	s.damage("c1", "c2", "c3", "w2")
	if err := s.client.Download(s.t.Context(), id, &wrong); err == nil || wrong.Len() > 0 || !strings.Contains(err.Error(), "intact copy") {
		s.t.Errorf("without an intact copy: %d bytes, %v", wrong.Len(), err)
	}
	s.warns(id, "do not have the model")
	s.check(s.client.RestoreModel(s.t.Context(), id, func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(saved.Bytes())), nil }))
	if j := s.delivers(id); len(j.GetWarnings()) > 0 {
		s.t.Errorf("after the repair: %v", j.GetWarnings())
	}
}

// Damaged uploads are sent again, and deleted jobs leave only their upload behind.
func damagedUpload(s *scenario) {
	first := s.submit()
	s.delivers(first)
	s.damage("c1", "c2", "c3", "w1")
	second := s.submit()
	s.delivers(second)
	time.Sleep(3 * time.Second)
	s.check(errors.Join(s.client.Delete(s.t.Context(), first), s.client.Delete(s.t.Context(), second)))
	time.Sleep(3 * time.Second)
	if left := disktest.Files(filepath.Join(s.machines["c1"].disk, "data")); len(left) != 2 {
		s.t.Errorf("files left: %v, want the table and its list", left)
	}
}

// Damage is repaired although nobody reads the file.
func scrub(s *scenario) {
	id := s.submit()
	s.delivers(id)
	time.Sleep(3 * time.Second)
	s.loseWorkers()
	s.damage("c1", "c2")
	time.Sleep(11 * time.Minute)
	s.damage("c3")
	s.delivers(id)
}

// A coordinator gets no vote before it has the models, and the last ones with them cannot leave while it lacks them.
func replacedCoordinators(s *scenario) {
	id, ctx := s.submit(), s.t.Context()
	s.delivers(id)
	s.loseWorkers()
	s.spare.out = false
	s.fill(true, "c4")
	s.restartAll()
	if err := s.client.AddCoordinator(ctx, "c4", s.spare.address); err == nil || !strings.Contains(err.Error(), "cannot copy the files of "+id) {
		s.t.Errorf("adding c4 while it has no room: %v", err)
	}
	s.fill(false, "c4")
	s.check(s.client.AddCoordinator(ctx, "c4", s.spare.address))
	s.fill(true, "c4")
	s.damage("c4")
	s.check(s.client.RemoveCoordinator(ctx, "c1"))
	if err := s.client.RemoveCoordinator(ctx, "c2"); err == nil || !strings.Contains(err.Error(), "could not be copied to the other coordinators") {
		s.t.Errorf("removing c2 while c4 has no room: %v", err)
	}
	s.fill(false, "c4")
	s.check(s.client.RemoveCoordinator(ctx, "c2"))
	s.damage("c1", "c2", "c3")
	s.delivers(id)
}

// A worker that has been wrong for many unverified steps leaves no trace in the model or the results.
func faultyWorker(s *scenario) {
	want := s.delivers(s.submit())
	id := s.submit()
	s.reaches(id, 3)
	s.machines["w2"].wrong.Store(1)
	s.warns(id, "worker w2 (10.0.2.2:7400) computed the gradient")
	got := s.delivers(id)
	same := func(a, b *pb.EpochResult) bool { return a.TrainLoss == b.TrainLoss }
	if !slices.EqualFunc(want.GetHistory(), got.GetHistory(), same) || !slices.Equal(s.losses(want.GetId()), s.losses(id)) {
		s.t.Errorf("results %v and %v, want %v and %v", got.GetHistory(), s.losses(id), want.GetHistory(), s.losses(want.GetId()))
	}
	if next := s.delivers(s.submit()); len(next.GetMembers()) != 2 || len(next.GetRollbacks()) > 0 {
		s.t.Errorf("the next job got the faulty worker: %v", next)
	}
}

func (s *scenario) losses(id string) (all []float64) {
	s.check(s.client.Watch(s.t.Context(), id, func(m *pb.WatchResponse) error {
		for _, p := range m.Points {
			all = append(all, p.Loss)
		}
		return nil
	}))
	return all
}

// A NaN in a step that is not sampled is blamed on its worker, not on the job.
func faultyNaN(s *scenario) {
	id := s.submit()
	s.reaches(id, 5)
	s.machines["w2"].nan.Store(0x7fc00000)
	s.warns(id, "worker w2")
	s.delivers(id)
	if nodes, err := s.client.Nodes(s.t.Context()); err != nil || !nodes.Workers[1].Faulty {
		s.t.Errorf("w2 is not listed as faulty: %v, %v", nodes, err)
	}
}

// No worker is blamed for the bits of a NaN that all of them get.
func divergence(s *scenario) {
	for id, bits := range map[string]uint32{"w1": 0x7fc00000, "w2": 0xffc00001, "w3": 0x7fc00000} {
		s.machines[id].nan.Store(bits)
	}
	if j := s.until(s.submit("workers.min=3"), "failure", func(j *pb.Job) bool { return j.GetError() != "" }); len(j.GetRollbacks()) > 0 {
		s.t.Errorf("a healthy worker was blamed: %s", j.GetError())
	}
}

// A job's checkpoint makes room for its model.
func smallStore(s *scenario) {
	id := submit(s.t, s.client, s.dir, nil)
	j := s.until(id, "a stored checkpoint", func(j *pb.Job) bool { return slices.ContainsFunc(j.GetCheckpoints(), (*pb.Checkpoint).GetStored) })
	s.killAll("c")
	const shardAndList = records*3*4 + 200
	for _, m := range s.machines {
		m.store = shardAndList + j.GetCheckpoints()[0].GetBytes() + 100
	}
	s.restartAll()
	s.delivers(id)
}

// Any rank that stops hands over a finished training whose model is not stored yet.
func drainAtTheEnd(s *scenario) {
	id := s.submit("workers.min=2")
	s.fill(true, "c1", "c2", "c3")
	s.warns(id, "worker w1: training has ended")
	s.loseDisk(fault{who: "w1"})
	s.fill(false, "c1", "c2", "c3")
	s.terminate(fault{who: "w2"})
	s.loseWorkers()
	s.restartAll()
	s.delivers(id)
	s.repeated(0, 0)
}
