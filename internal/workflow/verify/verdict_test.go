package verify

import (
	"errors"
	"testing"
)

func TestFailedSelfTestLeavesAMismatchUndecided(t *testing.T) {
	failure := errors.New("wrong JPEG")

	different := &Verdict{Differences: []string{"the training data differ"}}
	different.decide(failure)
	if err := different.Err("model"); !errors.Is(err, ErrUndecided) || !errors.Is(err, failure) {
		t.Errorf("got %v, want it undecided because of the self-test", err)
	}

	equal := &Verdict{Trained: true}
	equal.decide(failure)
	if !equal.Verified || equal.Undecided {
		t.Errorf("an identical file is not verified: %+v", equal)
	}
}
