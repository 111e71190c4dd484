package model_test

import (
	"math"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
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
