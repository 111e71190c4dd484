package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
)

// The output is (1, 1) for every record, and only the first number has a gradient.
const rawJob = `name: raw
data: {format: csv, train: t.csv, target: y}
model:
  - parameter: {shape: [2], initial: 1, name: w}
  - scale: {lr_factor: 0}
loss:
  composed:
    name: first
    like: raw
    layers:
      - slice: {end: 1, name: first}
      - subtract: {from: [first, target]}
      - pow: 2
optimizer: {sgd: {lr: 0.1, weight_decay: 1, clip_norm: 0.1}}
epochs: 1
global_batch: 4
lanes: 3
`

const rawTable = "x,y\n1,2.5\n2,3.5\n3,4.5\n4,5.5\n5,100.5\n6,200.5\n7,300.5\n8,400.5\n9,500.5\n"

func TestValidateWritesGradients(t *testing.T) {
	dir := t.TempDir()
	job, path := filepath.Join(dir, "job.yaml"), filepath.Join(dir, "g.safetensors")
	write(t, job, rawJob)
	write(t, filepath.Join(dir, "t.csv"), rawTable)
	for set, want := range map[string]struct {
		loss     string
		gradient float32
	}{"seed=1": {"10.25", -6}, "loss.composed.reduction=sum": {"41", -24}, "data.train={path: t.csv, take: 2}": {"4.25", -4}} {
		if out, err := typed(t, "validate", job, "--gradients", path, "--json", "--set", set); err != nil || strings.Contains(out, "duration") {
			t.Fatalf("%s: %v, or the job was timed: %s", set, err, out)
		}
		file, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		tensors, metadata, err := safetensors.Read(file)
		if file.Close(); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(map[string]string{"loss": want.loss, "inference_loss": want.loss}, metadata); diff != "" {
			t.Errorf("%s: %s", set, diff)
		}
		if diff := cmp.Diff([]safetensors.Tensor{{Name: "w.weight", Shape: []int{2}, F32: []float32{want.gradient, 0}}}, tensors); diff != "" {
			t.Errorf("%s: %s", set, diff)
		}
	}
}

// The model file of a loss like raw predicts its whole output, beside a target of another size.
func TestRawLossPredictsItsOutput(t *testing.T) {
	job, path := trainedOn(t, strings.Replace(rawJob, "lr: 0.1", "lr: 0", 1), rawTable)
	out, err := typed(t, "predict", path, "--job", job, "--set", "data.test=t.csv", "--json")
	if err != nil || !strings.Contains(out, `"values":[1,1],"target":[3.5]`) {
		t.Errorf("got %s, %v", out, err)
	}
}
