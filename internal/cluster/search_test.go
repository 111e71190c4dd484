package cluster

import (
	"bytes"
	"errors"
	"testing"
	"time"
)

// searchState applies operations through their log entries.
type searchState struct {
	*State
	t *testing.T
}

func (s searchState) do(op Op, want error) string {
	s.t.Helper()
	entry, err := Command{Op: op}.Encode()
	if err != nil {
		s.t.Fatal(err)
	}
	c, err := Decode(entry)
	if err != nil {
		s.t.Fatal(err)
	}
	id, err := s.Apply(c)
	if !errors.Is(err, want) {
		s.t.Fatalf("%+v: %v, want %v", op, err, want)
	}
	return id
}

func aSearch(request string) *StartSearch {
	return &StartSearch{RequestID: request, Name: "n", Owner: "sue", Request: []byte("r"), MinWorkers: 1, Planned: 2}
}

func trialJob(search string, trial int) *Submit {
	return &Submit{Name: "n", Owner: "sue", Lanes: 1, MinWorkers: 1, MaxWorkers: 1, Search: search, Trial: trial}
}

// Whatever a new leader repeats changes nothing, and a snapshot has all of it.
func TestSearchSurvivesRepeats(t *testing.T) {
	s := searchState{NewState(), t}
	id := s.do(aSearch("a"), nil)
	s.do(trialJob(id, 0), ErrInvalid)
	s.do(&RecordTrial{Search: id, Trial: 1}, ErrInvalid)
	s.do(&RecordTrial{Search: id, Record: []byte("chosen")}, nil)
	job := s.do(trialJob(id, 0), nil)
	s.do(&RecordTrial{Search: id, Record: []byte("done"), Done: true}, nil)
	before, _ := s.Snapshot()
	restored, err := Restore(bytes.NewReader(before))
	if err != nil {
		t.Fatal(err)
	}
	s.State = restored.Clone()
	s.do(&RecordTrial{Search: id, Record: []byte("chosen")}, nil)
	other := aSearch("a")
	other.Owner = "eve"
	s.do(other, ErrInvalid)
	if s.do(aSearch("a"), nil) != id || s.do(trialJob(id, 0), nil) != job {
		t.Error("a repeated request got another id")
	}
	if after, _ := s.Snapshot(); !bytes.Equal(before, after) || !bytes.Contains(after, []byte(id)) {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}

func TestSearchKeepsToLimits(t *testing.T) {
	s := searchState{NewState(), t}
	s.do(&Restrict{User: "sue", Limit: Limit{Jobs: new(1)}}, nil)
	s.do(&AddData{Name: "d", Root: "root"}, nil)
	start := aSearch("")
	start.Data = "d@1"
	id := s.do(start, nil)
	s.do(aSearch(""), ErrLimit)
	s.do(&RemoveData{Name: "d"}, ErrPhase)
	s.do(&RecordTrial{Search: id}, nil)
	s.do(&RecordTrial{Search: id, Trial: 1}, nil)
	first := s.do(trialJob(id, 0), nil)
	s.do(trialJob(id, 1), ErrLimit)
	s.do(&Cancel{Job: first}, nil)
	s.do(trialJob(id, 1), nil)
}

// Trials are kept while their search runs, end with it, and expire with it.
func TestSearchOwnsItsJobs(t *testing.T) {
	s := searchState{NewState(), t}
	id := s.do(aSearch(""), nil)
	var jobs []string
	for i := range 2 {
		s.do(&RecordTrial{Search: id, Trial: i}, nil)
		jobs = append(jobs, s.do(trialJob(id, i), nil))
	}
	s.do(&Cancel{Job: jobs[0]}, nil)
	expire := func() {
		s.do(&Pass{Time: time.Hour}, nil)
		for _, d := range Plan(s.State, View{Settled: true, KeepFor: 2 * time.Hour}) {
			s.do(d.Op, nil)
		}
	}
	expire()
	expire()
	s.do(&Delete{Job: jobs[0]}, ErrPhase)
	s.do(&Delete{Job: id}, ErrPhase)
	s.do(&Cancel{Job: id}, nil)
	s.do(&Cancel{Job: id}, nil)
	s.do(trialJob(id, 1), ErrPhase)
	expire()
	if all := s.Jobs(); len(all) != 2 || all[1].Phase != Cancelled {
		t.Fatalf("an hour after the search was cancelled: %+v", all)
	}
	expire()
	if len(s.Jobs())+len(s.Searches()) != 0 {
		t.Errorf("%d jobs and %d searches are left", len(s.Jobs()), len(s.Searches()))
	}
	s.do(&Delete{Job: id}, nil)
}

// A search compares failed trials by their epochs, also those that no Progress has reported.
func TestFailKeepsEpochs(t *testing.T) {
	s := searchState{NewState(), t}
	id := s.do(trialJob("", 0), nil)
	s.do(&Start{Job: id, Generation: 1, Members: []Member{{Worker: "w", Incarnation: "i", Address: "a", Lanes: []int{0}}}}, nil)
	s.do(&Fail{Job: id, Generation: 1, Worker: "w", Error: "diverged", History: &[]EpochResult{{Epoch: 0}, {Epoch: 1}}}, nil)
	if j, _ := s.Job(id); Epochs(j.History) != 2 {
		t.Errorf("history %+v", j.History)
	}
}

// Coordinators of release 0.10 ignore the reason of a search, so the others must too until all are upgraded.
func TestReasonOfASearchNeedsItsLogVersion(t *testing.T) {
	for version, want := range map[uint32]string{searchReasonVersion - 1: "", searchReasonVersion: "cancelled by ada"} {
		s := searchState{NewState(), t}
		s.do(&Upgrade{LogVersion: version}, nil)
		id := s.do(aSearch("a"), nil)
		s.do(&Cancel{Job: id, Reason: "cancelled by ada"}, nil)
		if got := s.searches[id].Error; got != want {
			t.Errorf("log version %d: got %q, want %q", version, got, want)
		}
	}
}
