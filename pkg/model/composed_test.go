package model_test

import (
	"fmt"
	"math"
	"path/filepath"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/task/forecast"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// The target has the mean 100 and the deviation 10, and the network outputs its biases.
func TestOutputsOfAComposedLossHaveTheUnitsOfTheData(t *testing.T) {
	root := t.TempDir()
	hubtest.Write(t, root, "t.csv", "x,y\n1,90\n2,110\n")
	const text = "name: j\ndata: {format: csv, train: t.csv, target: y}\nmodel: [dense: 6]\noptimizer: sgd\nepochs: 1\nglobal_batch: 2\nlanes: 1\n" +
		"loss: {composed: {name: all, like: mse, layers: [{subtract: {from: [output, target]}}, abs]}}\n"
	for set, want := range map[string][]float64{
		"seed=1": {1, 2, 3, 4, 5, 6},
		"loss.composed.predicts=[estimate, value, scale, log_scale, log_variance, raw]": {110, 120, 30, 4 + math.Ln10, 5 + 2*math.Ln10, 6},
	} {
		j := checked(prepare.New(t.Context(), checked(job.Decode("job.yaml", []byte(text), []string{set}))(t), root))(t)
		weights := []nn.Tensor{{Name: "0.weight", Shape: []int{6, 1}, F32: make([]float32, 6)}, {Name: "0.bias", Shape: []int{6}, F32: []float32{1, 2, 3, 4, 5, 6}}}
		m := checked(model.New(model.Parts{Job: j.Spec, Data: j.Train.Manifest, Plan: j.Inference, Weights: weights}, model.Options{Threads: 1}))(t)
		defer m.Close()
		wantClose(t, set, checked(m.Predict(map[string]any{"x": 1}))(t)[0].Values, want)
	}
}

// The outputs of a loss like raw are not values of steps, and take no scale from the series.
func TestRawLossOnASeriesPredictsItsOutput(t *testing.T) {
	root := t.TempDir()
	hubtest.Write(t, root, "t.csv", "y\n10\n30\n20\n50\n40\n70\n60\n90\n")
	const text = "name: j\ndata: {format: series, train: t.csv, target: y, window: 2, horizon: 2, normalise_target: standard}\nmodel: [flatten, dense: 3]\n" +
		"optimizer: sgd\nepochs: 1\nglobal_batch: 2\nlanes: 1\nloss: {composed: {name: all, like: raw, layers: [abs, reduce]}}\n"
	j := checked(prepare.New(t.Context(), checked(job.Decode("job.yaml", []byte(text), nil))(t), root))(t)
	inputs := j.Plan.Table()[0].Output[0]
	weights := []nn.Tensor{{Name: "1.weight", Shape: []int{3, inputs}, F32: make([]float32, 3*inputs)}, {Name: "1.bias", Shape: []int{3}, F32: []float32{1, 2, 3}}}
	m := checked(model.New(model.Parts{Job: j.Spec, Data: j.Train.Manifest, Plan: j.Inference, Weights: weights}, model.Options{Threads: 1}))(t)
	defer m.Close()
	if forecast.OfNumbers(m) {
		t.Error("the outputs are taken for a forecast")
	}
	var last []float64
	for p, err := range m.PredictFile(t.Context(), filepath.Join(root, "t.csv")) {
		last = checked(p, err)(t).Values
	}
	wantClose(t, "values", last, []float64{1, 2, 3})
}

// The worst predictions of a loss like raw are found only if its output has as many numbers as the target.
func TestExamineComparesOnlyOutputsLikeTheTarget(t *testing.T) {
	root := t.TempDir()
	hubtest.Write(t, root, "t.csv", "x,y,z\n1,90,3\n2,110,4\n")
	const text = "name: j\ndata: {format: csv, train: t.csv, target: [y, z]}\nmodel: [dense: %d]\noptimizer: sgd\nepochs: 1\nglobal_batch: 2\nlanes: 1\n" +
		"loss: {composed: {name: all, like: raw, layers: [abs, reduce]}}\n"
	for outputs, want := range map[int]int{1: 0, 2: 2, 3: 0} {
		j := checked(prepare.New(t.Context(), checked(job.Decode("job.yaml", fmt.Appendf(nil, text, outputs), nil))(t), root))(t)
		m := checked(model.New(model.Parts{Job: j.Spec, Data: j.Train.Manifest, Plan: j.Inference}, model.Options{Threads: 1}))(t)
		defer m.Close()
		records := checked(dataset.StreamSplit(j.Spec.Data, root, j.Train.Manifest))(t)
		if e := checked(m.Examine(t.Context(), records, 2, time.Time{}))(t); e.Records != int64(want) || len(e.Worst) != want {
			t.Errorf("%d outputs: %+v, want %d records", outputs, e, want)
		}
	}
}
