package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func clusterWithID(t *testing.T, id string) *State {
	s := NewState()
	applyOn(t, s, 0, &SetID{id})
	return s
}

// queueOn submits a job on a day, and returns it.
func queueOn(t *testing.T, s *State, day int) *Job {
	t.Helper()
	applyOn(t, s, day, &Submit{Name: "net", Token: fmt.Sprint("t", day), TrainManifest: []byte("{}"), Lanes: 1, MinWorkers: 1, MaxWorkers: 1, Epochs: 1})
	return s.recent[len(s.recent)-1]
}

func startOn(t *testing.T, s *State, day int, j *Job) {
	t.Helper()
	applyOn(t, s, day, &Start{Job: j.ID, Generation: 1, Members: []Member{{Worker: "w", Address: "w:1", Incarnation: "i", Lanes: []int{0}}}})
}

func succeedOn(t *testing.T, s *State, day int, j *Job) *Job {
	t.Helper()
	startOn(t, s, day, j)
	applyOn(t, s, day, &Done{Job: j.ID, Generation: 1, WeightsSHA: j.Key})
	return s.find(j.ID)
}

func restoreOn(t *testing.T, s *State, day int, backup *State) {
	t.Helper()
	ops, err := s.Merge(backup, "a backup", s.Empty(), onDay(day))
	if err != nil {
		t.Fatal(err)
	}
	for _, op := range ops {
		applyOn(t, s, day, op)
	}
}

func reopened(t *testing.T, s *State) *State {
	t.Helper()
	text, err := s.Snapshot()
	if err == nil {
		s, err = Restore(bytes.NewReader(text))
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// The state goes back unnoticed, and gives two ids again.
func TestSourcesAgreeInAnyOrder(t *testing.T) {
	lost := clusterWithID(t, "a")
	first := queueOn(t, lost, 1)
	image := lost.Clone()
	done := []*Job{succeedOn(t, lost, 2, first), succeedOn(t, lost, 3, queueOn(t, lost, 3))}
	waiting := queueOn(t, lost, 4)
	done = append(done, succeedOn(t, lost, 5, queueOn(t, lost, 5)))
	applyOn(t, lost, 6, &Revoke{Name: "ben"})
	later := []*Job{queueOn(t, image, 7), queueOn(t, image, 8)}
	sources := []*Reconcile{nil, lost.Memo(), lost.Receipt(done[0]), lost.Receipt(done[1]), lost.Receipt(done[2])}
	for seed := range uint64(30) {
		s := image.Clone()
		for _, i := range rand.New(rand.NewPCG(seed, 0)).Perm(2 * len(sources)) {
			if s = reopened(t, s); i%len(sources) == 0 {
				restoreOn(t, s, 9, lost)
			} else {
				applyOn(t, s, 9, sources[i%len(sources)])
			}
		}
		for _, want := range slices.Concat(done, later) {
			id, err := s.Resolve(Reference(want.ID, want.SubmittedAt))
			if j, _ := s.ByKey(want.Key); err != nil || j == nil || j.ID != id || j.Phase != want.Phase || j.WeightsSHA != want.WeightsSHA || j.Abridged() {
				t.Errorf("seed %d: %s is %s, %v: %+v", seed, want.Key, id, err, j)
			}
		}
		if id, err := s.Resolve(Reference(waiting.ID, waiting.SubmittedAt)); !errors.Is(err, ErrNotFound) {
			t.Errorf("seed %d: the lost job is %s, %v", seed, id, err)
		}
		if diff := cmp.Diff([]JobTrace{waiting.trace()}, s.Recovery().Lost); diff != "" || len(s.Jobs()) != 5 || s.RevokedAt("ben").IsZero() {
			t.Errorf("seed %d: %d jobs, revoked %v, lost: %s", seed, len(s.Jobs()), s.revoked, diff)
		}
	}
}

func TestOneBackupRestoredTwiceGivesNoIDTwice(t *testing.T) {
	backup := clusterWithID(t, "a")
	queueOn(t, backup, 1)
	ids := []string{queueOn(t, backup.Clone(), 2).ID}
	for day := 3; day < 5; day++ {
		s := clusterWithID(t, fmt.Sprint(day))
		restoreOn(t, s, day, backup)
		ids = append(ids, queueOn(t, s, day).ID)
	}
	if len(slices.Compact(slices.Sorted(slices.Values(ids)))) != 3 {
		t.Error(ids)
	}
}

// A worker that was away, and an old backup, change nothing in a cluster that has forgotten nothing.
func TestOldMemoriesAreNoNews(t *testing.T) {
	s := clusterWithID(t, "a")
	j := succeedOn(t, s, 1, queueOn(t, s, 1))
	applyOn(t, s, 1, &Revoke{Name: "ben"}, &PutToken{Token: Token{ID: "t", Hash: "h", Revoked: true, Expires: onDay(2)}}, &AddData{Name: "d", Root: "r"})
	old := s.Clone()
	queueOn(t, s, 2)
	applyOn(t, s, 90, &Delete{Job: j.ID}, &Revoke{Name: "ben"}, &PutToken{Token: Token{ID: "u", Hash: "h"}}, &RemoveData{Name: "d"})
	for _, deleted := range [][]string{s.deleted, slices.Repeat([]string{"other"}, maxDeleted)} {
		s.deleted = deleted
		ops, err := s.Merge(old, "a backup", false, onDay(91))
		if len(ops) > 0 || err != nil || s.Lacks(old.Memo(), onDay(91)) || s.Lacks(old.Receipt(j), onDay(91)) {
			t.Errorf("after %d deletions: %d operations, %v", len(deleted), len(ops), err)
		}
	}
}

// While his revocation is forgotten, ben lets eve in, and she a worker.
func TestRevocationReachesWhatWasDoneMeanwhile(t *testing.T) {
	token := func(id, by string) *PutToken { return &PutToken{Token: Token{ID: id, Hash: id, CreatedBy: by}} }
	lost := clusterWithID(t, "a")
	applyOn(t, lost, 1, joinedOn(1, "ben", "admin", ""), token("old", "ben"), joinedOn(1, "anna", "submit", "old"))
	image := lost.Clone()
	applyOn(t, lost, 2, &PutToken{Token: Token{ID: "old", Hash: "old", Revoked: true}}, &Revoke{Name: "ben"})
	applyOn(t, image, 4, token("e", "ben"), joinedOn(4, "eve", "admin", "e"), token("w", "eve"), joinedOn(4, "thief", "worker", "w"),
		token("g", "admin"), joinedOn(4, "gpu", "worker", "g"))
	memo, restored := lost.Memo(), image.Clone()
	memo.At = onDay(3)
	applyOn(t, image, 5, memo)
	restoreOn(t, restored, 5, lost)
	for _, s := range []*State{image, restored} {
		if diff := cmp.Diff([]string{"token old", "ben", "token e", "eve", "token w", "thief"}, s.Recovery().Findings[0].Revoked); diff != "" || len(s.revoked) != 3 {
			t.Errorf("%v: %s", s.revoked, diff)
		}
	}
}

func TestTheRevokedCannotReadmitThemselves(t *testing.T) {
	for name, trick := range map[string][]Op{
		"joins again":           {&PutToken{Token: Token{ID: "t", Hash: "h", CreatedBy: "ben"}}, joinedOn(4, "ben", "admin", "t")},
		"keeps his certificate": {&Revoke{Name: "ben", KeepSerial: "1f"}},
	} {
		lost := clusterWithID(t, "a")
		applyOn(t, lost, 1, joinedOn(1, "ben", "admin", ""))
		s := lost.Clone()
		applyOn(t, lost, 2, &Revoke{Name: "ben"})
		applyOn(t, s, 4, trick...)
		if applyOn(t, s, 5, lost.Memo()); s.RevokedAt("ben").IsZero() {
			t.Errorf("ben %s: %v", name, s.revoked)
		}
	}
}

// The backup is of a release without ids, and has a token that a coordinator's settings may still name.
func TestInterruptedRestoreIsRepeated(t *testing.T) {
	backup := NewState()
	queueOn(t, backup, 1)
	applyOn(t, backup, 1, &PutToken{Token: Token{ID: "t", Hash: "h", Expires: onDay(2)}}, &AddData{Name: "d", Root: "r"})
	ops, _ := clusterWithID(t, "b").Merge(backup, "a backup", true, onDay(90))
	for n := range len(ops) + 1 {
		s := clusterWithID(t, "b")
		for _, op := range ops[:n] {
			applyOn(t, s, 90, op)
		}
		if restoreOn(t, s, 90, backup); s.Empty() || !s.ids.Admit("any") || len(s.Jobs()) != 1 || len(s.DataSets()) != 1 || len(s.tokens) != 1 {
			t.Errorf("after %d operations: %+v", n, s)
		}
	}
}

func TestRestoredJobLeavesItsWorkerToAnother(t *testing.T) {
	lost := clusterWithID(t, "a")
	s := lost.Clone()
	restored := queueOn(t, lost, 1)
	startOn(t, lost, 1, restored)
	applyOn(t, s, 2, &Reconcile{WentBack: true})
	own := queueOn(t, s, 2)
	startOn(t, s, 2, own)
	restoreOn(t, s, 3, lost)
	if j := s.find(restored.ID); j.Phase != Waiting || len(j.Members) > 0 || s.reserved["w"] != own.ID {
		t.Errorf("%+v; the worker is reserved for %s", j, s.reserved["w"])
	}
}

func TestWhoseMemosCount(t *testing.T) {
	own := IDs{"b", "a", unnamedID, anyID}
	for want, others := range map[bool][]IDs{true: {own, {"a"}, {"sibling", "a"}}, false: {{"x", unnamedID}, {"staging", "b", "a"}, nil}} {
		for _, other := range others {
			if own.Succeeds(other) != want {
				t.Errorf("%v: want %t", other, want)
			}
		}
	}
}

func TestLaterBackupBringsNoTokenOfTheRevoked(t *testing.T) {
	backup := clusterWithID(t, "a")
	s := backup.Clone()
	applyOn(t, backup, 1, &PutToken{Token: Token{ID: "late", Hash: "h", User: "late"}}, &PutToken{Token: Token{ID: "anna", Hash: "h", User: "anna"}})
	applyOn(t, s, 2, &Revoke{Name: "late"})
	if restoreOn(t, s, 3, backup); !s.tokens[0].Revoked || s.tokens[1].Revoked {
		t.Error(s.tokens)
	}
}

func TestLostSearchIsNamedUntilItReturns(t *testing.T) {
	lost := clusterWithID(t, "a")
	s := lost.Clone()
	applyOn(t, lost, 1, &StartSearch{Name: "net", Planned: 1}, &RecordTrial{Search: "net-search-1"},
		&Submit{Name: "net", Search: "net-search-1", Lanes: 1, MinWorkers: 1, MaxWorkers: 1})
	if applyOn(t, s, 2, lost.Memo()); len(s.recovery.Lost) != 1 || s.recovery.Lost[0].ID != "net-search-1" {
		t.Errorf("lost: %v", s.recovery.Lost)
	}
	if restoreOn(t, s, 3, lost); len(s.recovery.Lost) > 0 || s.Lacks(lost.Memo(), onDay(3)) {
		t.Errorf("lost after the restore: %v", s.recovery.Lost)
	}
}
