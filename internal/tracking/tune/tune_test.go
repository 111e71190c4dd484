package tune

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const section = `
search:
  seed: %d
  method: %s
  trials: %d
  fields:
    optimizer.adam.lr: {from: 0.0001, to: 1, scale: log}
    model[0].dense: {from: 8, to: 512}
    model[1].dropout: {from: 0, to: 0.5, step: 0.1}
    loss: [mse, huber]
`

func parse(t *testing.T, seed int, method string, trials int) *Search {
	t.Helper()
	s, err := Parse(fmt.Appendf(nil, section, seed, method, trials), 0, "")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// loss returns what a trial would reach: lowest at lr 0.01, 256 units, dropout 0.2 and huber. It
// comes down over ten epochs, and bad trials are bad from the start.
func loss(t *testing.T, settings []string, epoch int) float64 {
	t.Helper()
	sum := 0.0
	for _, s := range settings {
		path, value, _ := strings.Cut(s, "=")
		v, err := strconv.ParseFloat(value, 64)
		switch {
		case path == "loss":
			if value == "mse" {
				sum += 0.2
			}
		case err != nil:
			t.Errorf("%s: %v", s, err)
		case path == "optimizer.adam.lr":
			sum += math.Pow(math.Log10(v/0.01), 2)
		case path == "model[0].dense":
			sum += math.Pow((v-256)/256, 2) / 2
		default:
			sum += math.Pow(v-0.2, 2)
		}
	}
	return sum + 1/float64(epoch)
}

// study trains on the function above. Trials take random times if uneven is set.
func study(t *testing.T, s *Search, parallel int, uneven bool) *Study {
	return &Study{Search: s, Epochs: 10, Parallel: parallel, Run: func(ctx context.Context, trial Trial, epoch func(float64)) (string, error) {
		for e := range 10 {
			if uneven {
				time.Sleep(time.Duration(rand.N(200)) * time.Microsecond)
			}
			if ctx.Err() != nil {
				return "", ctx.Err()
			}
			epoch(loss(t, trial.Settings, e+1))
		}
		return "job", nil
	}}
}

func do(t *testing.T, s *Study) []Trial {
	t.Helper()
	trials, err := s.Do(t.Context(), []byte("job"))
	if err != nil {
		t.Fatal(err)
	}
	return trials
}

// A seed gives the same trials, however long each takes, and also after an interruption.
func TestSameTrials(t *testing.T) {
	essence := func(trials []Trial) (out []string) {
		for _, tr := range trials {
			out = append(out, fmt.Sprint(tr.Settings, tr.Stopped, tr.value()))
		}
		return out
	}
	want := essence(do(t, study(t, parse(t, 1, "bayes", 24), 3, false)))
	for range 5 {
		if diff := cmp.Diff(want, essence(do(t, study(t, parse(t, 1, "bayes", 24), 3, true)))); diff != "" {
			t.Fatal(diff)
		}
	}
	file := filepath.Join(t.TempDir(), "study.json")
	broken := study(t, parse(t, 1, "bayes", 24), 3, true)
	broken.File = file
	ctx, cancel := context.WithCancel(t.Context())
	broken.Changed = func(tr Trial) {
		if tr.Number == 12 {
			cancel()
		}
	}
	if _, err := broken.Do(ctx, []byte("job")); !errors.Is(err, context.Canceled) {
		t.Errorf("after an interruption: %v", err)
	}
	again := study(t, parse(t, 1, "bayes", 24), 3, true)
	again.File = file
	if diff := cmp.Diff(want, essence(do(t, again))); diff != "" {
		t.Errorf("continued:\n%s", diff)
	}
	other := study(t, parse(t, 2, "bayes", 24), 3, true)
	other.File = file
	if _, err := other.Do(t.Context(), []byte("job")); !errors.Is(err, ErrOther) {
		t.Errorf("another search with the same file: %v", err)
	}
}

// Bayes with halving reaches the result of a random search in half of its epochs: the median
// of some seeds.
func TestBayesBeatsRandom(t *testing.T) {
	var shares []float64
	for seed := range 5 {
		s := parse(t, seed, "random", 30)
		s.Halving = false
		random := Best(do(t, study(t, s, 1, false))).value()
		epochs := 0
		for _, trial := range do(t, study(t, parse(t, seed, "bayes", 30), 1, false)) {
			epochs += len(trial.Results)
			if trial.value() <= random {
				break
			}
		}
		shares = append(shares, float64(epochs)/300)
	}
	slices.Sort(shares)
	if shares[2] > 0.5 {
		t.Errorf("shares of the epochs: %.2f", shares)
	}
}

func TestGrid(t *testing.T) {
	s, err := Parse([]byte("search: {method: grid, halving: false, fields: {a: [1, x], b: {from: 1, to: 2, step: 0.5}}}"), 0, "")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for i := range s.Trials {
		var settings []string
		for f, x := range s.place(i, nil) {
			v, _ := s.Fields[f].at(x)
			settings = append(settings, s.Fields[f].Path+"="+v)
		}
		got = append(got, strings.Join(settings, " "))
	}
	if diff := cmp.Diff([]string{"a=1 b=1", "a=1 b=1.5", "a=1 b=2", "a=x b=1", "a=x b=1.5", "a=x b=2"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestImportances(t *testing.T) {
	s := parse(t, 3, "random", 30)
	all := s.Importances(do(t, study(t, s, 1, false)), 1)
	if len(all) != 4 || all[0].Field != "optimizer.adam.lr" || all[0].Share < 0.5 {
		t.Errorf("%+v", all)
	}
}

func TestBadSections(t *testing.T) {
	for text, want := range map[string]string{
		"name: x":                    ErrNoSearch.Error(),
		"search: {fields: {a: [1]}}": "a list of 1 values leaves no choice",
		"search: {fields: {a: {from: 2, to: 1}}}":                                "from must be below to",
		"search: {fields: {a: {from: 0, to: 1, scale: log}}}":                    "begins above 0",
		"search: {fields: {a: {from: 0, to: 1, scale: cubic}}}":                  "expected log or linear",
		"search: {fields: {a: {form: 0, to: 1}}}":                                "expected a list, or a range",
		"search: {method: grid, fields: {a: {from: 0, to: 1}}}":                  "a grid needs a list",
		"search: {method: best, fields: {a: [1, 2]}}":                            "expected bayes, random or grid",
		"search: {trials: 3}":                                                    "search.fields is missing",
		"search: {trails: 3, fields: {a: [1, 2]}}":                               "trails",
		"search: {trials: -3, fields: {a: [1, 2]}}":                              "expected at least 1",
		"search: {method: grid, fields: {a: {from: 0, to: 1, step: 0.0000001}}}": "more than a million",
		"search: {fields: {a: {from: 0, to: 1, step: 2}}}":                       "step must be between",
	} {
		if _, err := Parse([]byte(text), 0, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}
