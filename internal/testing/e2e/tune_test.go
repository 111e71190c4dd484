package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
)

const searchSection = "search: {metric: accuracy, trials: 3, fields: {optimizer.adam.lr: {from: 0.03, to: 0.5, scale: log}, 'model[0].dense': [8, 16]}}\n"

// TestTune: training the job file that a search writes gives exactly the result that it printed,
// which is no worse than the baseline's.
func TestTune(t *testing.T) {
	tier.From(t, tier.CI)
	var rows strings.Builder
	rows.WriteString("a,b,y\n")
	for i := range 120 { // the label is mostly noise, so the last epoch is not the best
		fmt.Fprintf(&rows, "%d,%d,%t\n", i%11, i*i%13, (i*i*i+i/3)%7 < 3)
	}
	const job = "name: tuned\ndata: {format: csv, train: t.csv, validation: {fraction: 0.3}, target: y, columns: {y: category}}\n" +
		"model: [dense: 4, relu, dense: 2]\nloss: cross_entropy\nmetrics: [accuracy]\noptimizer: adam\nepochs: 4\nglobal_batch: 16\nlanes: 2\n"
	for name, job := range map[string]string{
		"last epoch":          job,
		"restored epoch":      job + "early_stop: {patience: 9}\n",
		"no validation set":   strings.Replace(job, "validation: {fraction: 0.3}", "test: {fraction: 0.1}", 1),
		"too few rows for it": strings.Replace(job, "validation:", "test:", 1),
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for name, text := range map[string]string{"job.yaml": job + searchSection, "t.csv": rows.String()} {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			tuneAndTrain(t, dir)
		})
	}
}

func tuneAndTrain(t *testing.T, dir string) {
	decode := func(v any, args ...string) {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), program("lockstep"), append(args, "--json", "--runs", filepath.Join(dir, "runs"))...).Output()
		if err := errors.Join(err, json.Unmarshal(out, v)); err != nil {
			t.Fatalf("%v: %s: %v", args, out, err)
		}
	}
	var found struct {
		Result         float64
		Best, Baseline search.Trial
		Trials         []search.Trial
	}
	decode(&found, "tune", filepath.Join(dir, "job.yaml"))
	if len(found.Trials) != 3 || len(found.Trials[0].Settings) != 2 || found.Result < -float64(found.Baseline.Result) {
		t.Fatalf("%+v", found)
	}
	var all []runs.Run
	decode(&all, "runs")
	for _, r := range all {
		if r.Trial == nil || !r.Trial.Done || r.Trial.Best != (r.ID == found.Best.Run) || r.Trial.Best && float64(r.Trial.Result) != found.Result {
			t.Errorf("run %s is trial %+v; the best is %s", r.ID, r.Trial, found.Best.Run)
		}
	}
	var trained struct {
		Metrics map[string]float64 `json:"validation_metrics"`
		Weights string             `json:"weights_sha256"`
	}
	decode(&trained, "train", filepath.Join(dir, "job.best.yaml"), "--out", filepath.Join(dir, "m.safetensors"))
	if len(all) != 4 || trained.Metrics["accuracy"] != found.Result || trained.Weights != found.Best.WeightsSHA256 {
		t.Errorf("%d runs; trained to %+v, the best trial to %+v", len(all), trained, found.Best)
	}
}
