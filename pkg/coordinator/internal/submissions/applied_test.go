package submissions

import (
	"slices"
	"testing"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestAppliedSettingsAreOnlyALabel(t *testing.T) {
	got := appliedSettings(&pb.SubmitRequest{AppliedOverrides: []string{"lr=0.1", "benchmark=true", "seed=2"}})
	if want := []string{"lr=0.1", "seed=2"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	many := appliedSettings(&pb.SubmitRequest{AppliedOverrides: slices.Repeat([]string{"seed=2"}, 1000)})
	if len(many) != maxAppliedSettings {
		t.Errorf("got %d settings, want %d", len(many), maxAppliedSettings)
	}
}
