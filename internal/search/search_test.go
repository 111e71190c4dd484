package search

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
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
	return &Study{Search: s, Epochs: 10, Parallel: parallel, Job: []byte("job"), Run: func(ctx context.Context, trial Trial, epoch func(float64)) (Outcome, error) {
		if trial.Baseline {
			return Outcome{Result: 100}, nil
		}
		for e := range 10 {
			if uneven {
				time.Sleep(time.Duration(rand.N(200)) * time.Microsecond)
			}
			if ctx.Err() != nil {
				return Outcome{}, ctx.Err()
			}
			epoch(loss(t, trial.Settings, e+1))
		}
		return Outcome{Result: jobjson.Number(loss(t, trial.Settings, 10))}, nil
	}}
}

func do(t *testing.T, s *Study) *Report {
	t.Helper()
	report, err := s.Do(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return report
}

// A seed gives the same trials, however long each takes, and also after an interruption.
func TestSameTrials(t *testing.T) {
	essence := func(r *Report) (out []string) {
		for _, tr := range r.Trials {
			out = append(out, fmt.Sprint(tr.Settings, tr.Stopped, tr.Results, tr.Result))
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
	broken.Finished = func(tr Trial) {
		if tr.Number == 12 {
			cancel()
		}
	}
	if _, err := broken.Do(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("after an interruption: %v", err)
	}
	again := study(t, parse(t, 1, "bayes", 24), 3, true)
	again.File = file
	if diff := cmp.Diff(want, essence(do(t, again))); diff != "" {
		t.Errorf("continued:\n%s", diff)
	}
	other := study(t, parse(t, 2, "bayes", 24), 3, true)
	other.File = file
	if _, err := other.Do(t.Context()); !errors.Is(err, ErrOther) {
		t.Errorf("another search with the same file: %v", err)
	}
}

// On a smooth function, Bayesian search finds a better result than random search with the same
// number of trials, for most seeds.
func TestBayesBeatsRandom(t *testing.T) {
	const seeds = 5
	wins := 0
	for seed := range seeds {
		best := func(method string) jobjson.Number {
			s := parse(t, seed, method, 20)
			s.Halving = false
			return do(t, study(t, s, 1, false)).Best().Result
		}
		if best("bayes") < best("random") {
			wins++
		}
	}
	if wins < seeds-1 {
		t.Errorf("Bayesian search won for %d of %d seeds", wins, seeds)
	}
}

func TestIncomparableTrials(t *testing.T) {
	for field, want := range map[string]string{
		"loss: [mse, huber]":                                       "error",
		"loss.huber.delta: {from: 0.1, to: 2}":                     "error",
		"data.normalise_target: [none, standard]":                  "error",
		"'model[3].gaussian_sample.beta': [1, 4]":                  "error",
		"'model[3]': [{gaussian_sample: 1}, {gaussian_sample: 4}]": "error",
		"data: [{normalise_target: none}, {missing: mean}]":        "error",
		"'outputs[0].weight': [1, 2]":                              "total",
		"'outputs[0].target': [a, b]":                              "warning",
		"data.validation.fraction: [0.1, 0.2]":                     "warning",
		"data.vocabulary: [100, 1000]":                             "warning",
		"data: [{target: y, size: 8}, {target: y, size: 9}]":       "",
		"optimizer.adam.lr: [0.1, 0.2]":                            "",
	} {
		for _, metric := range []string{"loss", "rating/loss", "rmse"} {
			s, err := Parse(fmt.Appendf(nil, "search: {metric: %s, fields: {%s}}", metric, field), 0, "")
			if err != nil {
				t.Fatal(err)
			}
			warnings, err := s.Check(Task{Format: "text"})
			refused := want == "error" && metric != "rmse" || want == "total" && metric == "loss"
			if (err != nil) != refused || (len(warnings) > 0) != (want == "warning") {
				t.Errorf("%s by %s: warnings %q, error %v", field, metric, warnings, err)
			}
		}
	}
}

// A search must not prefer the trials whose evaluation is easier.
func TestEasierTrials(t *testing.T) {
	table, pairs, language := Task{Format: "csv"}, Task{Format: "csv", Contrastive: true}, Task{Format: "language"}
	for _, c := range []struct {
		task        Task
		field, want string
	}{
		{pairs, "global_batch: [2, 16]", "error"},
		{pairs, "batch_size: [2, 16]", "error"},
		{pairs, "data.columns.hard: [text, ignore]", "warning"},
		{pairs, "data.length: [8, 16]", ""},
		{table, "global_batch: [2, 16]", ""},
		{table, "data.columns.age: [number, ignore]", ""},
		{table, "data.missing: [mean, drop]", "warning"},
		{table, "data.missing: [mean, zero]", ""},
		{table, "data.weight: [a, b]", "warning"},
		{table, "data.train.take: [100, 200]", ""},
		{Task{Format: "csv", HeldOut: true}, "data.train.take: [100, 200]", "warning"},
		{Task{Format: "series"}, "data.stride: [1, 4]", "warning"},
		{Task{Format: "text"}, "data.length: [8, 16]", "warning"},
		{language, "data.length: {from: 8, to: 64}", "error"},
		{language, "data.template: [none, '{{ messages }}']", "warning"},
		{language, "model.pretrained: [a, b]", "warning"},
		{language, "model.rank: [2, 4]", ""},
	} {
		s, err := Parse(fmt.Appendf(nil, "search: {fields: {%s}}", c.field), 0, "")
		if err != nil {
			t.Fatal(err)
		}
		if warnings, err := s.Check(c.task); (err != nil) != (c.want == "error") || (len(warnings) > 0) != (c.want == "warning") {
			t.Errorf("%s for %+v: warnings %q, error %v", c.field, c.task, warnings, err)
		}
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
		for f, x := range s.gridPlace(i) {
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
	all := s.Importances(do(t, study(t, s, 1, false)).Trials, 1)
	if len(all) != 4 || all[0].Field != "optimizer.adam.lr" || all[0].Share < 0.5 {
		t.Errorf("%+v", all)
	}
}

// A fit to all of these trials would take hours, and the first thousands of them share the value that matters.
func TestImportancesOfALargeGrid(t *testing.T) {
	s, err := Parse([]byte("search: {method: grid, fields: {a: [1, 2], b: {from: 1, to: 10000, step: 1}}}"), 0, "")
	if err != nil {
		t.Fatal(err)
	}
	trials := make([]Trial, s.Trials)
	for i := range trials {
		at := s.gridPlace(i)
		trials[i] = Trial{Number: i, Places: at, Done: true, Outcome: Outcome{Result: jobjson.Number(at[0] + at[1]/100)}}
	}
	if all := s.Importances(trials, 0); all[0].Field != "a" || all[0].Share < 0.95 {
		t.Errorf("got %v, want almost all for a", all)
	}
}

func TestBadSections(t *testing.T) {
	for text, want := range map[string]string{
		"name: x":                    ErrNoSearch.Error(),
		"search: {fields: {a: [1]}}": "at least two values",
		"search: {fields: {a: {from: 2, to: 1}}}":                                "from must be below its to",
		"search: {fields: {a: {from: 0, to: 1, scale: log}}}":                    "must begin above 0",
		"search: {fields: {a: {from: 0, to: 1, scale: cubic}}}":                  "expected log or linear",
		"search: {fields: {a: {form: 0, to: 1}}}":                                "expected a list, or a range",
		"search: {method: grid, fields: {a: {from: 0, to: 1}}}":                  "a grid search needs a list",
		"search: {method: best, fields: {a: [1, 2]}}":                            "expected bayes, random or grid",
		"search: {fields: {a: {from: 0, to: 1, step: 1.0e-30}}}":                 "remove step",
		"search: {fields: {a: {from: 0, to: .inf}}}":                             "must be finite",
		"search: {fields: {a: {from: .nan, to: 1}}}":                             "must be finite",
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
