package prepare

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

const text = `name: flowers
data: {format: csv, train: t.csv, test: {path: t.csv, take: 2}, target: kind, columns: {kind: category}}
model: [dense: {units: 2, name: out}]
start: {weights: w.safetensors}
loss: cross_entropy
optimizer: sgd
steps: 5
global_batch: 2
lanes: 2
`

// folder has the files that the job names.
func folder(t *testing.T) string {
	t.Helper()
	root := t.TempDir()
	rows := "width,kind\n1,a\n2,b\n3,a\n4,b\n5,a\n6,b\n7,a\n8,b\n"
	if err := os.WriteFile(filepath.Join(root, "t.csv"), []byte(rows), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Create(filepath.Join(root, "w.safetensors"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := safetensors.Write(f, []safetensors.Tensor{{Name: "out.bias", Shape: []int{2}, F32: []float32{1, 2}}}, nil); err != nil {
		t.Fatal(err)
	}
	return root
}

func read(t *testing.T, overrides ...string) *job.Spec {
	t.Helper()
	spec, err := job.Decode("job.yaml", []byte(text), overrides)
	if err != nil {
		t.Fatal(err)
	}
	return spec
}

// Workers, which get the manifests, come to the same as the coordinator, which
// reads the files.
func TestFitAgreesWithNew(t *testing.T) {
	root := folder(t)
	made, err := New(t.Context(), read(t), root)
	if err != nil {
		t.Fatal(err)
	}
	steps, epochs := made.Length()
	if made.Train.Manifest.Records != 8 || made.Test.Manifest.Records != 2 || made.StepsPerEpoch() != 4 || steps != 5 || epochs != 2 {
		t.Errorf("%d training and %d test records, %d steps per epoch, %d steps, %d epochs",
			made.Train.Manifest.Records, made.Test.Manifest.Records, made.StepsPerEpoch(), steps, epochs)
	}
	train, err := shard.Decode(made.Train.Manifest.Encode())
	if err != nil {
		t.Fatal(err)
	}
	test, err := shard.Decode(made.Test.Manifest.Encode())
	if err != nil {
		t.Fatal(err)
	}
	fitted, err := Fit(read(t), root, dataset.Manifests{Train: train, Test: test})
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(made.Plan.Table(), fitted.Plan.Table()); diff != "" {
		t.Errorf("(-new +fitted)\n%s", diff)
	}
	if diff := cmp.Diff(made.Start, fitted.Start); diff != "" || len(made.Start.Started) != 1 {
		t.Errorf("started %v, (-new +fitted)\n%s", made.Start, diff)
	}
}

// Whatever part is wrong, the error gives the place in the job file.
func TestProblemsHaveAPlace(t *testing.T) {
	root := folder(t)
	for override, want := range map[string]string{
		"data.train=gone.csv":      "data.train",
		"data.target=colour":       `colour`,
		"model=[dense: 3]":         "but cross_entropy with 2 classes needs (2)",
		"start.weights=gone.onnx":  "start.weights",
		"augment=[{rotation: 10}]": "rotation needs images",
	} {
		_, err := New(t.Context(), read(t, override), root)
		var problems job.Problems
		if !errors.As(err, &problems) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want problems with %q", override, err, want)
		}
	}
}

// The naive forecast of a series is that of the data which the result is of.
func TestNaive(t *testing.T) {
	root := folder(t)
	series := []string{"data.format=series", "data.target=width", "data.columns={kind: ignore}", "data.window=1", "start=null", "loss=mse", "model=[flatten, {dense: 1}]"}
	for test, want := range map[string]float64{"{fraction: 0.5}": 1, "null": 1} {
		j, err := New(t.Context(), read(t, append(series, "data.test="+test)...), root)
		if err != nil {
			t.Fatal(err)
		}
		if got := j.Naive()["mae"]; math.Abs(got-want) > 1e-6 {
			t.Errorf("test: %s: %v", test, j.Naive())
		}
	}
	j, err := New(t.Context(), read(t), root)
	if err != nil || j.Naive() != nil {
		t.Errorf("no series: %v, %v", j.Naive(), err)
	}
}

// Fit is like [FitOutline], but also loads the initial weights.
func Fit(spec *job.Spec, root string, data dataset.Manifests) (*Job, error) {
	resolved, err := job.Reader{Kinds: spec.Net.Custom, Scope: spec.Data.Scope}.DecodeResolved("job.yaml", spec.Text())
	if err != nil {
		return nil, err
	}
	return refit(resolved, root, data, (*Job).loadWeights)
}
