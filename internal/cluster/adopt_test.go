package cluster

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
)

// adoptInNewCluster submits a job that adopts the given one, and returns it with its cluster.
func adoptInNewCluster(t *testing.T, other *Job, paused bool) (*State, *Job) {
	t.Helper()
	s := NewState()
	must(t, s, &Upgrade{LogVersion: buildinfo.LogVersion})
	must(t, s, &Submit{
		Name: "a", Spec: []byte("job"), DataRoot: "/new", Lanes: 1, MinWorkers: 1, MaxWorkers: 1, Call: Call{Leased: true},
		Adopts: &Adoption{Job: other.Portable(), Paused: paused},
	})
	j, err := s.Job("a-1")
	if err != nil {
		t.Fatal(err)
	}
	return s, j
}

func TestAdoptedJobKeepsOnlyItsStoredCheckpoint(t *testing.T) {
	running := &Job{
		ID: "a-7", Key: "a-7.old", Number: 7, Name: "a", DataRoot: "/old", Lanes: 1, Epochs: 3, StepsPerEpoch: 10,
		Phase: Running, Members: []Member{{Worker: "w1"}}, Reached: Cursor{Epoch: 2, Step: 5},
		Checkpoints: []Checkpoint{
			{Cursor: Cursor{Epoch: 1, Step: 2}, SHA256: "stored", Workers: []string{"w1"}, Stored: true},
			{Cursor: Cursor{Epoch: 2}, SHA256: "only on w1", Workers: []string{"w1"}, Complete: true},
		},
	}
	type summary struct {
		Phase         Phase
		Key, DataRoot string
		Members       int
		Steps         int64
		Floor         string
	}
	for paused, phase := range map[bool]Phase{false: Queued, true: Cancelled} {
		_, j := adoptInNewCluster(t, running, paused)
		got := summary{j.Phase, j.Key, j.DataRoot, len(j.Members), j.SavedSteps(), j.Floor().SHA256}
		if diff := cmp.Diff(summary{phase, "a-1", "/new", 0, 12, "stored"}, got); diff != "" {
			t.Errorf("paused %t (-want +got):\n%s", paused, diff)
		}
	}
}

func TestAdoptedModelIsCollectedAgain(t *testing.T) {
	finished := &Job{Name: "a", Phase: Succeeded, Model: Blob{"model", 1}, Optimizer: Blob{"moments", 2}, Call: Call{Leased: true, Collected: true}}
	s, j := adoptInNewCluster(t, finished, false)
	if !j.AwaitsCollection() {
		t.Fatalf("the job is %s, and its call is %+v", j.Phase, j.Call)
	}

	must(t, s, &Collect{Job: j.ID, Lease: j.Call.Lease, KeepOptimizer: true})
	if diff := cmp.Diff([]Blob{finished.Model, finished.Optimizer}, s.Jobs()[0].Blobs()); diff != "" {
		t.Errorf("the files for a later launch (-want +got):\n%s", diff)
	}
}

func TestPortableJobEndsAtItsCheckpoint(t *testing.T) {
	saved := Cursor{Epoch: 2, Step: 5}
	j := &Job{Phase: Running, Cursor: Cursor{Epoch: 4}, Checkpoints: []Checkpoint{{Cursor: saved, Stored: true}}}
	j.History = []EpochResult{{Epoch: 0}, {Epoch: 1}, {Epoch: 2}, {Epoch: 3}}
	if got := j.Portable(); got.Cursor != saved || len(got.History) != 2 {
		t.Errorf("the job is at %v with %d epochs, want %v with 2", got.Cursor, len(got.History), saved)
	}
}
