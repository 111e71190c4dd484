package lockstep_test

import (
	"context"
	"fmt"
	"log"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"gonum.org/v1/gonum/mat"

	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/lockstep"
)

func ExampleTrain_matrices() {
	x := mat.NewDense(4, 2, []float64{0, 0, 0, 1, 1, 0, 1, 1})
	y := mat.NewVecDense(4, []float64{1, 4, 3, 6}) // 1 + 2a + 3b
	job := lockstep.Job{Train: map[string]mat.Matrix{"x": x, "y": y}, Text: `
name: plane
data: {target: y}
model: [dense: 1]
loss: mse
optimizer: {sgd: {lr: 0.5}}
epochs: 60
global_batch: 4
lanes: 1`}
	file := filepath.Join(os.TempDir(), "plane.safetensors")
	defer os.Remove(file)
	if _, err := lockstep.Train(context.Background(), job, file, lockstep.Options{}); err != nil {
		log.Fatal(err)
	}

	m, err := lockstep.Open(file, lockstep.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer m.Close()
	var predicted mat.Dense
	if err := m.PredictMatrix(&predicted, map[string]mat.Matrix{"x": mat.NewDense(2, 2, []float64{2, 0, 2, 1})}); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%.1f\n", mat.Formatted(predicted.T()))
	// Output: [5.0  8.0]
}

// The same numbers give the same model file, however a matrix stores them.
func TestMatrices(t *testing.T) {
	tier.From(t, tier.CI)
	const records = 300 // more than one batch of predictions
	x, y := mat.NewDense(records, 2, nil), mat.NewDense(records, 1, nil)
	for i := range records {
		x.SetRow(i, []float64{float64(i%3) - 1, float64(i) / records})
		y.Set(i, 0, float64(i%3))
	}
	text := "{name: m, data: {target: y, classes: 3}, model: [dense: 3], loss: cross_entropy, optimizer: {adam: {lr: 0.3}}, epochs: 3, global_batch: 20}"
	file := filepath.Join(t.TempDir(), "m.safetensors")
	data := func(x mat.Matrix) map[string]mat.Matrix { return map[string]mat.Matrix{"x": x, "y": y} }
	train := func(x mat.Matrix) (*lockstep.Result, error) {
		return lockstep.Train(t.Context(), lockstep.Job{Text: text, Train: data(x), Test: data(x)}, file, lockstep.Options{Workers: 1})
	}
	first, err := train(x)
	second, secondErr := train(mat.DenseCopyOf(x.T()).T())
	if err != nil || secondErr != nil || first.SHA256 != second.SHA256 || first.Split != "test" {
		t.Fatal(first, err, second, secondErr)
	}
	checkOtherCalls(t, lockstep.Job{Text: text, Train: data(x), Test: data(x)}, first.SHA256)
	m, err := lockstep.Open(file, lockstep.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	var p mat.Dense
	err = m.PredictMatrix(&p, map[string]mat.Matrix{"x": x})
	for i := range records {
		if err != nil || p.At(i, i%3) < 0.5 {
			t.Fatal(i, err, p.RawRowView(i))
		}
	}

	x.Set(290, 1, math.NaN())
	_, err = train(x)
	for want, err := range map[string]error{
		`Job.Train: record 290: array "x" has NaN at [1]`: err,
		`record 290: input "x" has NaN at [1]`:            m.PredictMatrix(&p, map[string]mat.Matrix{"x": x}),
		`reads the input "x"`:                             m.PredictMatrix(&p, map[string]mat.Matrix{"z": x}),
		`matrix "x" is empty`:                             m.PredictMatrix(&p, map[string]mat.Matrix{"x": &mat.Dense{}}),
		`not an array of numbers of shape (2)`:            m.PredictMatrix(&p, map[string]mat.Matrix{"x": y}),
		`the predictions are 300 x 3`:                     m.PredictMatrix(x, map[string]mat.Matrix{"x": x}),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// checkOtherCalls submits a job of matrices, which outlives their temporary files, and cross-validates it.
func checkOtherCalls(t *testing.T, j lockstep.Job, sha256 string) {
	o, c := cluster(t)
	id, err := lockstep.Submit(t.Context(), j, o)
	if err != nil {
		t.Fatal(err)
	}
	if ended, err := runner.Follow(t.Context(), c, id); ended.GetWeightsSha256() != sha256 {
		t.Errorf("the submitted job: %v, %v", ended, err)
	}
	j.Test = nil
	if v, err := lockstep.CrossValidate(t.Context(), j, 2, o); err != nil || v.Folds[0].SHA256 == v.Folds[1].SHA256 {
		t.Errorf("cross-validation: %+v, %v", v, err)
	}
}
