package search

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
)

// A study that has more trials than are asked for is done.
func TestFewerTrials(t *testing.T) {
	file := filepath.Join(t.TempDir(), "study.json")
	for _, trials := range []int{6, 3, 6, 7} {
		s := study(t, parse(t, 1, "bayes", trials), 2, false)
		s.File = file
		if got := len(do(t, s).Trials); got != max(trials, 6) {
			t.Errorf("asked for %d trials, %d are there", trials, got)
		}
	}
}

// When all trials failed, the cause may lie outside of the search: it begins anew.
func TestAllFailed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "study.json")
	broken := study(t, parse(t, 1, "random", 4), 2, false)
	broken.File = file
	broken.Run = func(context.Context, Trial, func(float64)) (Outcome, error) { return Outcome{}, errors.New("no data") }
	if best := do(t, broken).Best(); best != nil {
		t.Errorf("best of the failed trials: %+v", best)
	}
	fixed := study(t, parse(t, 1, "random", 4), 2, false)
	fixed.File = file
	if r := do(t, fixed); r.Best() == nil || r.Trials[0].Error != "" {
		t.Errorf("after the cause is gone: %+v", r)
	}
	if err := os.WriteFile(file, []byte(`{"version": 1, "trials": [`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := fixed.Do(t.Context()); err == nil || !strings.Contains(err.Error(), "remove it") {
		t.Errorf("a damaged study: %v", err)
	}
}

// Trials that are all alike, as when f1 is 0 at first, go on.
func TestEqualTrialsGoOn(t *testing.T) {
	s := study(t, parse(t, 1, "random", 9), 1, false)
	s.Run = func(_ context.Context, trial Trial, epoch func(float64)) (Outcome, error) {
		for e := range 10 {
			epoch(-float64(e / 5 * trial.Number))
		}
		return Outcome{Result: jobjson.Number(-trial.Number)}, nil
	}
	r := do(t, s)
	for _, trial := range r.Trials {
		if trial.Stopped == 1 || trial.Stopped == 2 || trial.Stopped == 4 {
			t.Errorf("trial %d stopped after epoch %d, though none was better", trial.Number, trial.Stopped)
		}
	}
	if best := r.Best(); best == nil || best.Number != 8 {
		t.Errorf("the best trial is %+v", best)
	}
}

// scripted returns a study whose trainings follow curves, by their settings ("" is the baseline),
// and deliver their last epoch. trained collects the settings.
func scripted(t *testing.T, search string, curves map[string][]float64) (s *Study, trained *[]string) {
	t.Helper()
	plan, err := Parse([]byte("search: "+search), 0, "")
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	trained = new([]string)
	return &Study{Search: plan, Epochs: 2, Parallel: 1, Job: []byte("job"), File: filepath.Join(t.TempDir(), "study.json"),
		Run: func(_ context.Context, trial Trial, epoch func(float64)) (o Outcome, _ error) {
			settings := strings.Join(trial.Settings, " ")
			mu.Lock()
			*trained = append(*trained, settings)
			mu.Unlock()
			for _, v := range curves[settings] {
				epoch(v)
				o.Result = jobjson.Number(v)
			}
			return o, nil
		}}, trained
}

const twoValues = "{method: grid, halving: false, fields: {a: [1, 2]}}"

func TestWinner(t *testing.T) {
	nan, inf := math.NaN(), math.Inf(-1)
	for name, c := range map[string]struct {
		baseline, one, two []float64
		want               string
	}{
		"by the model, not the best epoch": {[]float64{9, 9}, []float64{1, 5}, []float64{4, 3}, "[a=2] 3"},
		"the baseline if it is better":     {[]float64{9, 2}, []float64{1, 5}, []float64{4, 3}, "[] 2"},
		"a trial on a tie":                 {[]float64{9, 3}, []float64{1, 5}, []float64{4, 3}, "[a=2] 3"},
		"never an undefined result":        {[]float64{0, nan}, []float64{1, inf}, []float64{4, 3}, "[a=2] 3"},
		"none if all are undefined":        {[]float64{0, nan}, []float64{1, nan}, []float64{nan, nan}, "none"},
	} {
		s, _ := scripted(t, twoValues, map[string][]float64{"": c.baseline, "a=1": c.one, "a=2": c.two})
		for _, when := range []string{"trained", "resumed"} {
			got := "none"
			if best := do(t, s).Best(); best != nil {
				got = fmt.Sprint(best.Settings, " ", best.Result)
			}
			if got != c.want {
				t.Errorf("%s, %s: the winner is %s, want %s", name, when, got, c.want)
			}
		}
	}
}

// No job is trained twice, and the search ends when none is left.
func TestNoRepeats(t *testing.T) {
	for fields, combinations := range map[string]int{"a: [1, 2]": 2, "a: [1, 2, 1], b: {from: 0, to: 0.3, step: 0.1}": 8, "a: {from: 1, to: 5, scale: log}": 5, "a: {from: 1, to: 1.03}": 4} {
		for _, method := range []string{"bayes", "random", "grid"} {
			if method == "grid" && !strings.Contains(fields, "[") {
				continue
			}
			s, trained := scripted(t, fmt.Sprintf("{method: %s, trials: 20, fields: {%s}}", method, fields), nil)
			s.Parallel, s.File = 3, ""
			s.IsBaseline = func(settings []string) bool {
				return slices.Equal(settings[:1], []string{"a=1"}) && (len(settings) == 1 || settings[1] == "b=0.3")
			}
			r := do(t, s)
			slices.Sort(*trained)
			if len(r.Trials) != combinations || len(*trained) != combinations || len(slices.Compact(slices.Clone(*trained))) != combinations {
				t.Errorf("%s of %s: %d trials trained %q, want %d distinct ones with the baseline", method, fields, len(r.Trials), *trained, combinations)
			}
		}
	}
}

func TestChangedData(t *testing.T) {
	s, trained := scripted(t, twoValues, nil)
	digest := "old"
	s.Digests = func(context.Context) (map[string]string, error) {
		return map[string]string{"t.csv": digest, "v.csv": "same"}, nil
	}
	changed, run := make(chan struct{}), s.Run
	s.Finished = func(trial Trial) {
		if trial.Number == 0 {
			digest = "new"
			close(changed)
		}
	}
	s.Run = func(ctx context.Context, trial Trial, epoch func(float64)) (Outcome, error) {
		if trial.Number == 1 { // it may start before the first is reported
			<-changed
		}
		return run(ctx, trial, epoch)
	}
	if _, err := s.Do(t.Context()); err == nil || !strings.Contains(err.Error(), "changed during the search (t.csv)") {
		t.Errorf("changed during the search: %v", err)
	}
	if _, err := s.Do(t.Context()); !errors.Is(err, ErrOther) || !strings.Contains(err.Error(), "the data changed (t.csv)") {
		t.Errorf("resumed with other data: %v", err)
	}
	digest, *trained = "old", nil
	do(t, s)
	if diff := cmp.Diff([]string{"a=2"}, *trained); diff != "" {
		t.Errorf("with the data restored, only the trial that saw other data is trained:\n%s", diff)
	}
}

// A study of release 0.2 has only the epochs of its trials. It resumes, and its winner is
// trained again.
func TestReleasedStudy(t *testing.T) {
	for earlyStop, want := range map[bool][]string{false: {"", "a=2"}, true: {"", "a=1", "a=2"}} {
		s, trained := scripted(t, twoValues, map[string][]float64{"": {9}, "a=1": {1, 5}, "a=2": {4, 3.5}})
		s.EarlyStop = earlyStop
		key := sha256.Sum256([]byte("{Method:grid Trials:2 Metric:loss Halving:false Seed:0 Fields:[{Path:a Values:[1 2] From:0 To:0 Step:0 Log:false Whole:false}]} 2 1\njob"))
		text := fmt.Appendf(nil, `{"version": 1, "search": "%x", "trials": [{"number": 0, "settings": ["a=1"], "places": [0.25], "results": [1, 5], "done": true},
			{"number": 1, "settings": ["a=2"], "places": [0.75], "results": [4, 3], "done": true}]}`, key)
		if err := os.WriteFile(s.File, text, 0o600); err != nil {
			t.Fatal(err)
		}
		if best := do(t, s).Best(); best.Number != 1 || best.Result != 3.5 || !slices.Equal(*trained, want) {
			t.Errorf("early stop %t: trained %q, want %q; the winner is %+v", earlyStop, *trained, want, best)
		}
	}
}
