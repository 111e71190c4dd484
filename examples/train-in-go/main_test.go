package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/model"
)

// internal/testing/e2e compares the model with that of a cluster. Here the program trains until early
// stopping ends it, and the model knows what it was taught.
func TestRun(t *testing.T) {
	dir := t.TempDir()
	rows := "x,y,side\n"
	for i := range 200 {
		x, y := i%20, i/20
		rows += fmt.Sprintf("%d,%d,%v\n", x, y, x > y)
	}
	text := `name: sides
data: {format: csv, train: t.csv, validation: {fraction: 0.2}, test: {fraction: 0.1}, target: side, columns: {side: category}}
model: [dense: 8, relu, dense: 2]
loss: cross_entropy
optimizer: {adam: {lr: 0.05}}
epochs: 100
global_batch: 20
early_stop: {patience: 2}
metrics: [accuracy]
`
	for name, content := range map[string]string{"t.csv": rows, "job.yaml": text} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var out strings.Builder
	file := filepath.Join(dir, "sides.safetensors")
	if err := run(t.Context(), &out, filepath.Join(dir, "job.yaml"), file); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); !strings.Contains(got, ": validation loss 0.") || strings.Contains(got, "epoch 100:") {
		t.Errorf("did not stop early:\n%s", got)
	}
	m, err := model.Open(file, model.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	answers, err := m.Predict(map[string]any{"x": 15, "y": 2}, map[string]any{"x": 1, "y": 8})
	if err != nil || answers[0].Class != "true" || answers[1].Class != "false" {
		t.Errorf("%+v, %v", answers, err)
	}
	if err := run(t.Context(), &out, "none.yaml", file); err == nil {
		t.Error("trained a job that is not there")
	}
}
