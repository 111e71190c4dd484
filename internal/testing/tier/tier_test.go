package tier

import (
	"fmt"
	"maps"
	"slices"
	"testing"
)

// outcome records how a test would have ended.
type outcome struct {
	testing.TB
	skipped, failed bool
}

func (o *outcome) Skipf(string, ...any)  { o.skipped = true }
func (o *outcome) Fatalf(string, ...any) { o.failed = true }

func TestEachTierIncludesTheSmallerOnes(t *testing.T) {
	for selected, want := range map[string][]Tier{"": {Quick}, "quick": {Quick}, "ci": {Quick, CI}, "all": {Quick, CI, All}} {
		t.Setenv("LOCKSTEP_TIER", selected)
		for _, least := range []Tier{Quick, CI, All} {
			o := &outcome{TB: t}
			if From(o, least); o.skipped == slices.Contains(want, least) {
				t.Errorf("LOCKSTEP_TIER=%s, a test of %s: skipped is %v", selected, least, o.skipped)
			}
		}
	}
}

func TestOnlyTheLastTierRunsAllCases(t *testing.T) {
	for selected, want := range map[string][]int{"": {0, 3}, "ci": {0, 3}, "all": {0, 1, 2, 3, 4}} {
		t.Setenv("LOCKSTEP_TIER", selected)
		if got := Every(3, []int{0, 1, 2, 3, 4}); !slices.Equal(got, want) {
			t.Errorf("LOCKSTEP_TIER=%s: %v, want %v", selected, got, want)
		}
	}
}

// named is a test of another name.
type named struct {
	testing.TB
	name string
}

func (n named) Name() string { return n.name }

func TestSamplesOfSeveralTestsCoverAMatrix(t *testing.T) {
	cases := map[string]int{"a": 0, "b": 1, "c": 2, "d": 3, "e": 4, "f": 5}
	t.Setenv("LOCKSTEP_TIER", "quick")
	covered := map[string]int{}
	for i := range 20 {
		test := named{t, fmt.Sprint("Test", i)}
		sample := SampleKeys(test, CI, 3, cases)
		if few := Sample(test, CI, 3, []int{0, 1}); len(sample) != 2 || len(few) != 1 {
			t.Errorf("%s: samples %v and %v, want two cases and one", test.name, sample, few)
		}
		maps.Copy(covered, sample)
	}
	if !maps.Equal(covered, cases) {
		t.Errorf("the samples cover %v, want %v", covered, cases)
	}
	t.Setenv("LOCKSTEP_TIER", "ci")
	if got := SampleKeys(t, CI, 3, cases); !maps.Equal(got, cases) || Below(CI, 1, 2) != 2 {
		t.Errorf("LOCKSTEP_TIER=ci runs %v, want all cases", got)
	}
}

func TestAMissingPeerFailsWhereItIsRequired(t *testing.T) {
	for peers, fails := range map[string]bool{"": false, "required": true} {
		t.Setenv("LOCKSTEP_TEST_PEERS", peers)
		o := &outcome{TB: t}
		if Program(o, "lockstep-absent-peer", "nowhere"); o.failed != fails || o.skipped == fails {
			t.Errorf("LOCKSTEP_TEST_PEERS=%s: failed %v, skipped %v", peers, o.failed, o.skipped)
		}
	}
}
