package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// history applies operations a second apart.
type history struct {
	*State
	t   *testing.T
	now time.Time
}

func newHistory(t *testing.T) *history { return &history{NewState(), t, startOf()} }

func (h *history) do(op Op) string {
	h.t.Helper()
	h.now = h.now.Add(time.Second)
	id, err := h.Apply(Command{At: h.now, Node: "c1", Op: op})
	if err != nil {
		h.t.Fatalf("%T: %v", op, err)
	}
	return id
}

func (h *history) submit(owner string) string {
	return h.do(&Submit{Name: "a", Owner: owner, Lanes: 1, MinWorkers: 1, MaxWorkers: 1, Epochs: 3, TrainManifest: bytes.Repeat([]byte(" "), 10_000)})
}

func (h *history) succeed(id string) string {
	h.do(&Start{Job: id, Generation: 1, Members: []Member{{Worker: "w", Lanes: []int{0}}}})
	h.do(&Stored{Job: id, Key: id, Blob: Blob{"model of " + id, 5}})
	return h.do(&Done{Job: id, Generation: 1, WeightsSHA: "model of " + id, History: []EpochResult{{Epoch: 0, Kept: true}, {Epoch: 1, Kept: true}, {Epoch: 2}, {Epoch: 3}}})
}

// search runs a search whose first trial wins.
func (h *history) search(owner string, trials int) (id string, jobs []string) {
	id = h.do(&StartSearch{Name: "s", Owner: owner, Planned: trials})
	for i := range trials {
		h.do(&RecordTrial{Search: id, Trial: i})
		jobs = append(jobs, h.succeed(h.do(&Submit{Name: "t", Owner: owner, Search: id, Trial: i, Lanes: 1, MinWorkers: 1, MaxWorkers: 1})))
		h.do(&RecordTrial{Search: id, Trial: i, Done: true, Best: jobs[0]})
	}
	return h.do(&EndSearch{Search: id}), jobs
}

func (h *history) retain(keep time.Duration) {
	settle(h.t, h.State, View{Now: h.now, Settled: true, KeepFor: keep})
}

func (h *history) has(id string) bool {
	j, err := h.Job(id)
	return err == nil && (j.Phase != Succeeded || len(j.Blobs()) == 1)
}

// A long job ends after many that were submitted later. No number of other jobs, and no search, pushes out a model.
func TestModelsOutlastOtherJobs(t *testing.T) {
	tier.From(t, tier.CI)
	h := newHistory(t)
	long, cancelled := h.submit("anna"), h.do(&Cancel{Job: h.submit("anna")})
	var models []string
	for range MaxEnded + 5 {
		models = append(models, h.succeed(h.submit("ben")))
	}
	failed := h.do(&Cancel{Job: h.submit("ben")})
	_, trials := h.search("ben", MaxTrials)
	h.succeed(long)
	h.retain(365 * 24 * time.Hour)
	h.State = restored(t, h.State)
	for _, id := range append(models, long, cancelled, failed, trials[0], trials[2]) {
		if !h.has(id) {
			t.Errorf("%s is gone", id)
		}
	}
	if h.has(trials[1]) || len(h.Archived()) != 6 || h.Archived()[0].ID != models[0] || len(h.Jobs()) != len(models)+2+MaxTrials {
		t.Errorf("%d jobs, of which %d are archived; the first losing trial is there: %v", len(h.Jobs()), len(h.Archived()), h.has(trials[1]))
	}
	old := h.Archived()[0]
	if diff := cmp.Diff([]EpochResult{{Epoch: 1, Kept: true}, {Epoch: 3}}, old.History); diff != "" || old.TrainManifest != nil {
		t.Errorf("the archived job has %d bytes of manifest, and its history differs: %s", len(old.TrainManifest), diff)
	}
	clone := h.Clone()
	h.do(&Delete{Job: models[2]})
	if _, err := clone.ByKey(models[2]); err != nil || h.has(models[2]) || !h.has(models[3]) {
		t.Errorf("after deleting an archived job: %v", err)
	}
	h.do(&Pass{Time: time.Hour})
	recent := h.succeed(h.submit("anna"))
	if h.retain(time.Hour); len(h.Jobs()) != 1 || !h.has(recent) || len(h.Searches()) > 0 {
		t.Errorf("--keep-for leaves %d jobs and %d searches", len(h.Jobs()), len(h.Searches()))
	}
}

func TestWinnersOutlastTheirSearches(t *testing.T) {
	h := newHistory(t)
	first, trials := h.search("", 2)
	for range MaxEndedSearches {
		h.search("", 1)
	}
	if losing := h.LosingTrials(); len(losing) != 1 || losing[0].ID != trials[1] {
		t.Errorf("%d losing trials", len(losing))
	}
	h.retain(0)
	if _, err := h.Search(first); err == nil || !h.has(trials[0]) || h.has(trials[1]) {
		t.Errorf("search: %v, winner: %v, loser: %v", err, h.has(trials[0]), h.has(trials[1]))
	}
}

// The files of the jobs that releases up to 0.4 have dropped are gone, so their log must drop them again.
func TestLogOfVersion1DropsJobs(t *testing.T) {
	s := NewState()
	for n := 1; n <= MaxEnded+5; n++ {
		for _, op := range []string{`"submit","op":{"name":"a","lanes":1,"min_workers":1,"max_workers":1}`, fmt.Sprintf(`"cancel","op":{"job":"a-%d"}`, n)} {
			c, err := Decode([]byte(`{"v":1,"kind":` + op + "}"))
			if err == nil {
				_, err = s.Apply(c)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	if jobs := s.Jobs(); len(jobs) != MaxEnded+1 || jobs[0].ID != "a-5" {
		t.Errorf("%d jobs from %s", len(jobs), jobs[0].ID)
	}
}

func TestFullStateRefusesJobs(t *testing.T) {
	s := NewState()
	for n := range uint64(MaxJobs) {
		s.put(&Job{Number: n + 1, Archived: true})
	}
	if _, err := s.Apply(Command{Op: &Submit{Name: "a", Lanes: 1, MinWorkers: 1, MaxWorkers: 1}}); !errors.Is(err, ErrLimit) {
		t.Errorf("got %v", err)
	}
}

// Jobs have the labels of their dataset, also later, and only its owner may change those.
func TestDatasetLabels(t *testing.T) {
	h := newHistory(t)
	ref := h.do(&AddData{Name: "d", Root: "1", By: "anna", Own: true, Labels: new("private")})
	id := h.do(&Submit{Name: "a", Data: ref, Labels: "big", Lanes: 1, MinWorkers: 1, MaxWorkers: 1})
	if _, err := h.Apply(Command{Op: &AddData{Name: "d", Root: "1", By: "ben", Own: true, Labels: new("")}}); !errors.Is(err, ErrOwner) {
		t.Errorf("another user lifts the labels: %v", err)
	}
	if next := h.do(&AddData{Name: "d", Root: "2", By: "anna", Own: true}); h.DataLabels(next) != "private" {
		t.Errorf("the next version requires %q", h.DataLabels(next))
	}
	h.do(&AddData{Name: "d", Root: "2", By: "anna", Own: true, Labels: new("site=bern")})
	if got := h.jobs[id].Labels; got != "big,site=bern" {
		t.Errorf("the job requires %q", got)
	}
}
