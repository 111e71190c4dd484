package e2e

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// noisyJob overfits within a few epochs, so the best epoch is not the last.
const noisyJob = `name: noisy
data: {format: csv, train: noisy.csv, test: {fraction: 0.3}, validation: {fraction: 0.3}, target: y, columns: {y: category}}
model: [dense: 64, relu, dense: 2]
loss: cross_entropy
metrics: [accuracy]
optimizer: {adam: 0.03}
early_stop: {patience: 4}
epochs: 60
global_batch: 16
lanes: 2
`

// measures is the part of the output of train --json and eval --json that describes a
// model.
type measures struct {
	Epochs         int
	Loss           float64
	Metrics        map[string]float64
	ValidationLoss float64 `json:"validation_loss"`
	WeightsSHA256  string  `json:"weights_sha256"`
}

// TestValidation checks that early stopping follows the validation data, and that the
// test data are evaluated once, with the final model.
func TestValidation(t *testing.T) {
	tier.From(t, tier.CI)
	dir := t.TempDir()
	var rows strings.Builder
	rows.WriteString("a,b,c,d,y\n")
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		a := random.NormFloat64()
		fmt.Fprintf(&rows, "%.3f,%.3f,%.3f,%.3f,%t\n", a, random.NormFloat64(), random.NormFloat64(), random.NormFloat64(), a+random.NormFloat64() > 0)
	}
	file, model := filepath.Join(dir, "job.yaml"), filepath.Join(dir, "m.safetensors")
	for path, text := range map[string]string{file: noisyJob, filepath.Join(dir, "noisy.csv"): rows.String()} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run := func(args ...string) (m measures) {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), program("lockstep"), append(args, "--json")...).Output()
		if err != nil {
			t.Fatalf("%v: %v", args, err)
		}
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		if err := json.Unmarshal([]byte(lines[len(lines)-1]), &m); err != nil {
			t.Fatal(err)
		}
		return m
	}
	one, two := run("train", file, "--out", model, "--workers", "1"), run("train", file, "--out", model, "--workers", "2")
	if one.WeightsSHA256 != two.WeightsSHA256 || one.Loss != two.Loss || one.ValidationLoss != two.ValidationLoss || one.Epochs == 60 {
		t.Errorf("one worker: %+v, two: %+v; want the same, stopped early", one, two)
	}
	tested, validated := run("eval", model, "--job", file), run("eval", model, "--job", file, "--data", "validation")
	near := func(a, b float64) bool { return math.Abs(a-b) <= 1e-6*math.Abs(b) }
	if !near(one.Loss, tested.Loss) || one.Metrics["accuracy"] != tested.Metrics["accuracy"] || !near(one.ValidationLoss, validated.Loss) || tested.Loss == validated.Loss {
		t.Errorf("training printed %+v, evaluation %+v for the test data and %+v for the validation data", one, tested, validated)
	}
}
