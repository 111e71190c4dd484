package tune

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A study that has more trials than are asked for is done.
func TestFewerTrials(t *testing.T) {
	file := filepath.Join(t.TempDir(), "study.json")
	for _, trials := range []int{6, 3, 6, 7} {
		s := study(t, parse(t, 1, "bayes", trials), 2, false)
		s.File = file
		if got := len(do(t, s)); got != max(trials, 6) {
			t.Errorf("asked for %d trials, %d are there", trials, got)
		}
	}
}

// When all trials failed, the cause may lie outside of the search: it begins anew.
func TestAllFailed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "study.json")
	broken := study(t, parse(t, 1, "random", 4), 2, false)
	broken.File = file
	broken.Run = func(context.Context, Trial, func(float64)) (string, error) { return "", errors.New("no data") }
	if best := Best(do(t, broken)); best != nil {
		t.Errorf("best of the failed trials: %+v", best)
	}
	mended := study(t, parse(t, 1, "random", 4), 2, false)
	mended.File = file
	if trials := do(t, mended); Best(trials) == nil || trials[0].Error != "" {
		t.Errorf("after the cause is gone: %+v", trials)
	}
	if err := os.WriteFile(file, []byte(`{"version": 1, "trials": [`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := mended.Do(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "remove it") {
		t.Errorf("a damaged study: %v", err)
	}
}

// Trials that are all alike, as when f1 is 0 at first, go on.
func TestEqualTrialsGoOn(t *testing.T) {
	s := study(t, parse(t, 1, "random", 9), 1, false)
	s.Run = func(_ context.Context, trial Trial, epoch func(float64)) (string, error) {
		for e := range 10 {
			epoch(-float64(e / 5 * trial.Number))
		}
		return "", nil
	}
	trials := do(t, s)
	for _, trial := range trials {
		if trial.Stopped == 1 || trial.Stopped == 2 || trial.Stopped == 4 {
			t.Errorf("trial %d stopped after epoch %d, though none was better", trial.Number, trial.Stopped)
		}
	}
	if best := Best(trials); best == nil || best.Number != 8 {
		t.Errorf("the best trial is %+v", best)
	}
}
