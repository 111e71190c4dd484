package cluster

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
)

func upgradedCluster(t *testing.T, id string) *State {
	s := clusterWithID(t, id)
	applyOn(t, s, 0, &Upgrade{LogVersion: skipsDataNumbers})
	return s
}

// addDataOn adds a version on a day, and returns its DataRef.
func addDataOn(t *testing.T, s *State, day int, name, root string) string {
	t.Helper()
	applyOn(t, s, day, &AddData{Name: name, Root: root})
	v, err := s.DataVersion(name, 0)
	if err != nil || v.Root != root || v.Number > math.MaxInt32 {
		t.Fatalf("the newest version of %s is %+v, %v", name, v, err)
	}
	return DataRef(name, v.Number)
}

// giveNames makes the state give one name of each kind that it numbers.
func giveNames(t *testing.T, s *State, day int, datasets ...string) []string {
	j := queueOn(t, s, day)
	applyOn(t, s, day, &StartSearch{Name: "net", Planned: 1})
	names := []string{j.ID, j.Key, tail(s.Searches(), 1)[0].ID}
	for _, name := range datasets {
		names = append(names, addDataOn(t, s, day, name, fmt.Sprint("day ", day)))
	}
	return names
}

func TestNoNameIsGivenTwice(t *testing.T) {
	for way, forget := range map[string]func(old, latest *State, day int) *State{
		"restore": func(old, _ *State, day int) *State {
			s := upgradedCluster(t, fmt.Sprint(day))
			restoreOn(t, s, day, old)
			return s
		},
		"a copy, or --forget-others": func(old, _ *State, day int) *State {
			applyOn(t, old, day, &Reconcile{WentBack: true})
			return old
		},
		"a disk image, and a worker": func(old, latest *State, day int) *State {
			applyOn(t, old, day, latest.Memo())
			return old
		},
		"removal": func(_, s *State, day int) *State {
			for _, j := range s.Jobs() {
				applyOn(t, s, day, &Cancel{Job: j.ID}, &Delete{Job: j.ID})
			}
			applyOn(t, s, day, &RemoveData{Name: "a"}, &RemoveData{Name: "b"})
			return s
		},
		"removal of many names": func(_, s *State, day int) *State {
			applyOn(t, s, day-1, &RemoveData{Name: "a"}, &RemoveData{Name: "b"})
			for i := range maxRemovedData {
				name := fmt.Sprint("n", i)
				applyOn(t, s, day, &AddData{Name: name, Root: "x"}, &RemoveData{Name: name})
			}
			return s
		},
	} {
		s := upgradedCluster(t, "first")
		names := giveNames(t, s, 1, "a")
		old := s.Clone()
		names = append(names, giveNames(t, s, 2, "a", "b")...)
		for _, day := range []int{4, 20 * 365} {
			s = reopened(t, forget(old.Clone(), s, day)).Clone()
			names = append(names, giveNames(t, s, day, "a", "b")...)
		}

		if len(slices.Compact(slices.Sorted(slices.Values(names)))) != len(names) {
			t.Errorf("%s: %v", way, names)
		}
	}
}

func TestLostVersionIsRefusedUntilItReturns(t *testing.T) {
	lost := upgradedCluster(t, "a")
	addDataOn(t, lost, 1, "points", "x")
	s := lost.Clone()
	pin := addDataOn(t, lost, 2, "points", "y")

	applyOn(t, s, 3, lost.Memo())
	newest := addDataOn(t, s, 3, "points", "z")
	if got := s.recovery.Lost; len(got) != 1 || got[0].ID != pin || s.DataRemoved(pin) || !errors.Is(s.hasData(pin), ErrNoData) {
		t.Fatalf("it has %s, and has lost %v", list(s), got)
	}

	restoreOn(t, s, 4, lost)
	if list(s) != "points@1=x points@2=y "+newest+"=z" || len(s.recovery.Lost) > 0 {
		t.Fatalf("it has %s, and has lost %v", list(s), s.recovery.Lost)
	}

	applyOn(t, s, 5, &RemoveData{Name: "points", Version: 2})
	restoreOn(t, s, 6, lost)
	if !s.DataRemoved(pin) || s.Lacks(lost.Memo(), onDay(7)) || s.Lacks(s.Memo(), onDay(7)) {
		t.Errorf("after its removal: %s", list(s))
	}
}

func TestMemoRevealsADiskImage(t *testing.T) {
	lost := upgradedCluster(t, "a")
	early, late := lost.Clone(), lost.Clone()
	pin := addDataOn(t, lost, 1, "points", "x")

	addDataOn(t, late, 2, "points", "y")
	applyOn(t, late, 3, lost.Memo())
	if got := late.recovery.Lost; len(got) != 1 || got[0].ID != pin {
		t.Errorf("%s was given again, and lost are %v", pin, got)
	}

	applyOn(t, lost, 1, &RemoveData{Name: "points"})
	applyOn(t, early, 2, lost.Memo())
	if next := addDataOn(t, early, 3, "points", "y"); next == pin || len(early.recovery.Lost) > 0 {
		t.Errorf("the removed %s is followed by %s, and lost are %v", pin, next, early.recovery.Lost)
	}
}

// Coordinators of the previous release apply the same log.
func TestVersionsAreNotSkippedBeforeTheUpgrade(t *testing.T) {
	s := clusterWithID(t, "a")
	applyOn(t, s, 1, &Reconcile{WentBack: true})
	addDataOn(t, s, 2, "points", "x")
	if got := list(reopened(t, s)); got != "points@1=x" {
		t.Error(got)
	}
}
