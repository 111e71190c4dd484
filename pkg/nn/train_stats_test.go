package nn

import "testing"

// The statistics of every lane go round the ring in each step, so those of frozen layers must not.
func TestFrozenNormHasNoStats(t *testing.T) {
	words := func(factor float64) int {
		spec := classSpec(4, layers(l("dense", "units", 50), l("batch_norm", "over", "lane", "lr_factor", factor), l("dense", "units", 2)))
		return len(newTrainer(t, mustPlan(t, spec, classInput(2, 3)), 4, 4).Stats())
	}
	if got, want := words(1)-words(0), 4*(2*50+1); got != want {
		t.Errorf("freezing batch_norm saves %d words, want %d", got, want)
	}
}
