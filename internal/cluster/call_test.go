package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

// runningCall returns a script with the job a-1 on three workers, and a function that gives it to a new client.
func runningCall(t *testing.T) (s *script, attach func(maxWorkers int) (lease uint64)) {
	s = newScript(t)
	must(t, s.state, &Upgrade{LogVersion: callsVersion})
	s.run("up w1\nup w2\nup w3\nsubmit a\n----\n")

	return s, func(maxWorkers int) uint64 {
		if _, err := s.apply(&Attach{Job: "a-1", Call: Call{Leased: true}, MinWorkers: 1, MaxWorkers: maxWorkers}); err != nil {
			t.Fatal(err)
		}
		return s.state.jobs["a-1"].Call.OwnersLease()
	}
}

func TestOnlyTheLastClientOwnsACall(t *testing.T) {
	s, attach := runningCall(t)
	first := attach(8)
	backup := s.state.Clone()
	s.now = s.now.Add(-time.Hour) // the clock of another leader
	second := attach(8)

	refuses := func(lease uint64) {
		t.Helper()
		for _, op := range []Op{&Cancel{Job: "a-1", Lease: &lease}, &AppendFeed{Job: "a-1", Lease: lease}, &Collect{Job: "a-1", Lease: lease}} {
			if _, err := s.apply(op); !errors.Is(err, ErrReplaced) {
				t.Errorf("%T: %v", op, err)
			}
		}
	}
	refuses(first)
	refuses(0)

	s.state = backup
	must(t, s.state, &RestoreLease{"a-1", second})
	must(t, s.state, &RestoreLease{"a-1", first})
	refuses(first)
	must(t, s.state, &Cancel{Job: "a-1", Lease: &second})
}

func TestAttachingResizesTheRing(t *testing.T) {
	s, attach := runningCall(t)
	s.run("progress a-1 1/5\n----\n")
	attach(2)
	s.answer(func(string) bool { return true })
	s.plan()

	if j := s.state.jobs["a-1"]; j.Phase != Running || len(j.Members) != 2 || j.Reached != (Cursor{1, 5}) {
		t.Errorf("%s at %s on %v", j.Phase, j.Reached, j.Members)
	}
}

func TestOptimizerIsKeptUntilItIsCollected(t *testing.T) {
	s, attach := runningCall(t)
	lease, state := attach(8), Blob{"moments", 2}
	store := &Stored{Job: "a-1", Key: "a-1", Blob: state, Optimizer: true}
	must(t, s.state, store)
	must(t, s.state, &Stored{Job: "a-1", Key: "a-1", Blob: Blob{"abc", 1}})

	for _, step := range []struct {
		op          Op
		kept, waits bool
	}{
		{&Done{Job: "a-1", Generation: 1, WeightsSHA: "abc"}, true, true},
		{&Lost{Job: "a-1", Blob: state}, false, true},
		{store, true, true},
		{&Collect{Job: "a-1", Lease: lease}, false, false},
		{&Archive{"a-1"}, false, false},
	} {
		must(t, s.state, step.op)
		j := s.state.find("a-1")
		if slices.Contains(j.Blobs(), state) != step.kept || j.AwaitsCollection() != step.waits {
			t.Errorf("after %T: %v, %+v", step.op, j.Blobs(), j.Call)
		}
		if versionOf(s.state.Receipt(j)) >= callsVersion {
			t.Errorf("after %T, release 0.8 cannot read the receipt", step.op)
		}
	}
}

func TestLimitAppliesToTheWorkersOfARepeatedCall(t *testing.T) {
	s := newScript(t)
	call := func(workers int, resumes *Resume) *Submit {
		return &Submit{Name: "a", Owner: "sue", Lanes: 8, MinWorkers: workers, MaxWorkers: 8, Resumes: resumes}
	}
	refuses := func(op Op) {
		t.Helper()
		if _, err := s.state.Apply(Command{At: s.now, Op: op}); !errors.Is(err, ErrLimit) {
			t.Errorf("%T: %v", op, err)
		}
	}
	must(t, s.state, &Upgrade{LogVersion: callsVersion})
	must(t, s.state, call(4, nil))
	must(t, s.state, &Restrict{User: "sue", Limit: Limit{Workers: new(2)}})
	must(t, s.state, &Cancel{Job: "a-1"})

	must(t, s.state, call(2, &Resume{Job: "a-1"}))
	refuses(call(3, nil).AttachTo("a-1"))
	must(t, s.state, &Cancel{Job: "a-1"})
	refuses(call(3, &Resume{Job: "a-1"}))
}

func TestCallIsRestoredFromSourcesInAnyOrder(t *testing.T) {
	s := clusterWithID(t, "a")
	applyOn(t, s, 0, &Upgrade{LogVersion: callsVersion})
	empty, j := s.Clone(), queueOn(t, s, 1)
	applyOn(t, s, 1, &Attach{Job: j.ID, Call: Call{Leased: true, Digest: "d", Scale: "s"}, MinWorkers: 1, MaxWorkers: 1})
	early := s.Clone()
	applyOn(t, s, 2, &Stored{Job: j.ID, Key: j.Key, Blob: Blob{"moments", 2}, Optimizer: true})
	j = succeedOn(t, s, 2, j)

	for _, order := range []string{
		"early receipt late", "receipt early late", "late receipt early", "receipt client late", "receipt client early late",
		"receipt collect late", "early receipt collect late", "late collect late",
	} {
		restored, want := empty.Clone(), *j
		for source := range strings.FieldsSeq(order) {
			switch source {
			case "early":
				restoreOn(t, restored, 3, early)
			case "late":
				restoreOn(t, restored, 3, s)
			case "receipt":
				applyOn(t, restored, 3, s.Receipt(j))
			case "client":
				applyOn(t, restored, 3, &RestoreLease{j.ID, j.Call.Lease})
			case "collect":
				applyOn(t, restored, 3, &Collect{Job: j.ID, Lease: j.Call.Lease})
				want.Call.Collected, want.Optimizer = true, Blob{}
			}
		}

		if got := restored.find(j.ID); got.Call != want.Call || got.Optimizer != want.Optimizer {
			t.Errorf("%s: %+v with the state %v", order, got.Call, got.Optimizer)
		}
	}
}
