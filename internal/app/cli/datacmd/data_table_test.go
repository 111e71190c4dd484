package datacmd

import (
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
)

func TestAnIgnoredVectorShowsTheReason(t *testing.T) {
	for kind, want := range map[string]string{profile.Vector: "3 numbers", profile.Ignore: "the reason"} {
		if got := profileValues(profile.Column{Type: kind, Length: 3, Reason: "the reason"}); got != want {
			t.Errorf("%s: got %q, want %q", kind, got, want)
		}
	}
}
