package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const search = "search: {metric: accuracy, trials: 3, fields: {optimizer.adam.lr: {from: 0.0001, to: 0.1, scale: log}, 'model[0].dense': [8, 16]}}\n"

// TestTune: a search ends with a job file that reaches the result of the best trial.
func TestTune(t *testing.T) {
	dir := t.TempDir()
	rows := "a,b,y\n" + strings.Repeat("1,2,no\n2,1,yes\n0,3,no\n3,0,yes\n2,2.5,no\n4,1,yes\n", 20)
	job := "name: tuned\ndata: {format: csv, train: t.csv, validation: {fraction: 0.2}, target: y, columns: {y: category}}\nmodel: [dense: 4, relu, dense: 2]\n" +
		"loss: cross_entropy\nmetrics: [accuracy]\noptimizer: adam\nepochs: 4\nglobal_batch: 16\nlanes: 2\n"
	for name, text := range map[string]string{"job.yaml": job + search, "t.csv": rows} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	file, best := filepath.Join(dir, "job.yaml"), filepath.Join(dir, "job.best.yaml")
	out, err := exec.CommandContext(t.Context(), program("lockstep"), "tune", file, "--json").Output()
	if err != nil {
		t.Fatal(err)
	}
	var found struct {
		Result float64
		Trials []struct{ Settings []string }
	}
	if err := json.Unmarshal(out, &found); err != nil || len(found.Trials) != 3 || len(found.Trials[0].Settings) != 2 {
		t.Fatalf("%s: %v", out, err)
	}
	out, err = exec.CommandContext(t.Context(), program("lockstep"), "train", best, "--json", "--out", filepath.Join(dir, "m.safetensors")).Output()
	if err != nil {
		t.Fatal(err)
	}
	var trained struct {
		Metrics map[string]float64 `json:"validation_metrics"`
	}
	if err := json.Unmarshal(out, &trained); err != nil || trained.Metrics["accuracy"] > found.Result {
		t.Errorf("trained to %s, the best trial to %v: %v", out, found.Result, err)
	}
}
