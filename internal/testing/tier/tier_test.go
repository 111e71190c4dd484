package tier

import (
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

func TestAMissingPeerFailsWhereItIsRequired(t *testing.T) {
	for peers, fails := range map[string]bool{"": false, "required": true} {
		t.Setenv("LOCKSTEP_TEST_PEERS", peers)
		o := &outcome{TB: t}
		if Program(o, "lockstep-absent-peer", "nowhere"); o.failed != fails || o.skipped == fails {
			t.Errorf("LOCKSTEP_TEST_PEERS=%s: failed %v, skipped %v", peers, o.failed, o.skipped)
		}
	}
}
