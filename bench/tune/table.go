package main

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
)

//go:embed jobs
var jobs embed.FS

// table holds the learning curve of every combination in a hyperparameter grid.
type table struct {
	fields []search.Field // fields describes each hyperparameter as a range of indexes into its grid values.
	epochs int
	// curves maps each combination of hyperparameters to its result after each epoch. The key is the combination's grid
	// indexes, formatted as text.
	curves map[string][]jobjson.Number
}

// record trains every combination in the named job's grid, and returns the learning curves. If dir holds an earlier
// search over that grid, it resumes that search.
func record(ctx context.Context, program, data, dir, name string) (*table, error) {
	text, err := jobs.ReadFile("jobs/" + name + ".yaml")
	if err != nil {
		return nil, err
	}
	grid, err := search.Parse(text, 0, "")
	file := filepath.Join(dir, name+".yaml")
	if err := errors.Join(err, os.WriteFile(file, text, 0o600)); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, program, "tune", file, "--data-root", data, "--workers", "1", "--threads", "1", "--runs", "none", "--json")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	var found struct{ Trials []search.Trial }
	if err == nil {
		err = json.Unmarshal(out, &found)
	}
	if err != nil {
		return nil, fmt.Errorf("%v: %w", cmd, err)
	}
	t := &table{curves: map[string][]jobjson.Number{}}
	for _, f := range grid.Fields {
		t.fields = append(t.fields, search.Field{Path: f.Path, To: float64(len(f.Values) - 1), Step: 1, Whole: true})
	}
	for _, trial := range found.Trials {
		if !trial.Complete() {
			return nil, fmt.Errorf("%s: %v has no result: %s", name, trial.Settings, trial.Error)
		}
		t.curves[fmt.Sprint(trial.Places)], t.epochs = trial.Results, len(trial.Results)
	}
	return t, nil
}

// finals returns the last result of every curve, in ascending order.
func (t *table) finals() (results []float64) {
	for _, curve := range t.curves {
		results = append(results, float64(curve[t.epochs-1]))
	}
	slices.Sort(results)
	return results
}

// replay runs a hyperparameter search against the recorded curves, until it has spent the budget of epochs. best[n] is
// the best result among the trials that had finished after n epochs of training in total.
func (t *table) replay(ctx context.Context, m method, seed, budget int) (best []float64, err error) {
	spent := errors.New("the budget is spent")
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	best = []float64{math.Inf(1)}
	study := search.Study{
		Search: &search.Search{Method: m.name, Halving: m.halving, Seed: uint64(seed), Trials: len(t.curves), Fields: t.fields},
		Epochs: t.epochs, Parallel: 1,
		Run: func(ctx context.Context, trial search.Trial, epoch func(float64)) (o search.Outcome, err error) {
			if trial.Baseline {
				return o, errors.New("the table has no baseline")
			}
			for _, o.Result = range t.curves[fmt.Sprint(trial.Places)] {
				if ctx.Err() != nil {
					break
				}
				epoch(float64(o.Result))
			}
			return o, nil
		},
		Finished: func(trial search.Trial) {
			for range trial.Results {
				best = append(best, best[len(best)-1])
			}
			if last := &best[len(best)-1]; trial.Complete() {
				*last = min(*last, float64(trial.Result))
			}
			if len(best) > budget {
				stop(spent)
			}
		},
	}
	if _, err := study.Do(ctx); !errors.Is(err, spent) {
		return nil, errors.Join(errors.New("the search ended before its budget was spent"), err)
	}
	return best, nil
}
