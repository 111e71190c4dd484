package e2e

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

const foldedJob = `name: folded
data: {format: csv, train: t.csv, target: y, columns: {y: category, id: ignore}}
model: [dense: 8, relu, dense: 2]
loss: cross_entropy
metrics: [accuracy]
optimizer: {adam: 0.03}
epochs: 3
global_batch: 12
lanes: 3
`

// TestCrossValidation checks that every row is predicted once, by the model that was not trained on
// it, and that a fold is an ordinary job with one hash on 1 to 3 workers.
func TestCrossValidation(t *testing.T) {
	tier.From(t, tier.CI)
	dir := t.TempDir()
	rows := "id,a,y\n"
	for i := range 60 {
		rows += fmt.Sprintf("r%d,%d,%t\n", i, i*7%40, i < 20)
	}
	file, predictions := filepath.Join(dir, "job.yaml"), filepath.Join(dir, "oof.csv")
	for path, text := range map[string]string{file: foldedJob, filepath.Join(dir, "t.csv"): rows} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run := func(result any, args ...string) {
		t.Helper()
		var stderr strings.Builder
		cmd := exec.CommandContext(t.Context(), program("lockstep"), append(args, "--json", "--runs", "none")...)
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil || json.Unmarshal(out, result) != nil {
			t.Fatalf("%v: %v\n%s%s", args, err, out, &stderr)
		}
	}
	var cv struct {
		Folds []struct {
			measures
			Test json.RawMessage
		}
		Metrics   map[string]struct{ Mean float64 }
		Baselines []struct{ Mean, Std float64 }
	}
	run(&cv, "cv", file, "--folds", "4", "--workers", "1", "--out", predictions, "--keep", "id")
	if len(cv.Folds) != 4 || len(cv.Baselines) != 1 || math.Abs(cv.Baselines[0].Mean-2.0/3) > 1e-9 || cv.Baselines[0].Std > 1e-9 {
		t.Fatalf("%+v, want 4 stratified folds", cv)
	}
	for _, workers := range []string{"2", "3"} {
		var alone measures
		run(&alone, "train", file, "--set", "data.test="+string(cv.Folds[1].Test), "--workers", workers, "--out", filepath.Join(dir, "m.safetensors"))
		if alone.WeightsSHA256 != cv.Folds[1].WeightsSHA256 {
			t.Errorf("%s workers train another model than cv", workers)
		}
	}
	out, err := newCluster(t, 1, 2).lockstep("cv", file, "--folds", "4", "--upload", "always", "--runs", "none", "--json")
	if err != nil || !strings.Contains(out, cv.Folds[3].WeightsSHA256) {
		t.Errorf("a cluster trains other models: %v\n%s", err, out)
	}
	text, err := os.ReadFile(predictions)
	if err != nil {
		t.Fatal(err)
	}
	table, err := csv.NewReader(strings.NewReader(string(text))).ReadAll()
	if err != nil || strings.Join(table[0], ",") != "line,fold,id,class,probability,target,error" {
		t.Fatalf("%v\n%s", err, text)
	}
	ids, correct := map[string]bool{}, 0.0
	for _, row := range table[1:] {
		if ids[row[2]] = true; row[3] == row[5] {
			correct++
		}
	}
	if len(table) != 61 || len(ids) != 60 || math.Abs(correct/60-cv.Metrics["accuracy"].Mean) > 1e-6 {
		t.Errorf("%d predictions for %d rows, %v correct; the mean accuracy is %v", len(table)-1, len(ids), correct, cv.Metrics["accuracy"].Mean)
	}
}
