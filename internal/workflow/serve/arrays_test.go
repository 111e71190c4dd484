package serve

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/npy"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// arraysModel returns an untrained model whose input x has the shape (1, 1, 2, 2).
func arraysModel(t *testing.T, overrides ...string) string {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "x.npy"), append(npy.AppendHeader(nil, "|u1", []int{1, 1, 1, 2, 2}), 1, 2, 3, 4), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "y.npy"), append(npy.AppendHeader(nil, "|u1", []int{1}), 1), 0o600))
	spec, err := job.Decode("job.yaml", []byte("{name: m, data: {format: arrays, train: ., inputs: x, target: x}, "+
		"model: [flatten, dense: 4, reshape: [1, 1, 2, 2]], loss: mse, optimizer: sgd, epochs: 1, global_batch: 1, lanes: 1}"), overrides)
	must(t, err)
	return untrainedModel(t, spec, dir)
}

// untrainedModel returns the model file of a job with its initial weights.
func untrainedModel(t *testing.T, spec *job.Spec, dir string) string {
	j, err := prepare.New(t.Context(), spec, dir)
	must(t, err)
	m, err := model.New(model.Parts{Job: j.Spec, Data: j.Train.Manifest, Plan: j.Plan}, model.Options{Threads: 1})
	must(t, err)
	defer m.Close()
	path := filepath.Join(t.TempDir(), "m.safetensors")
	must(t, outfile.Replace(path, m.WriteSafetensors))
	return path
}

func TestArraysAsListsAndTensors(t *testing.T) {
	s := start(t, arraysModel(t))
	all := decoded[struct{ Predictions []struct{ Values []float64 } }](t, send(s, "/predict", `[{"x": [[[[1, 0], [-3, 4]]]]}, [true, 0, -3, 4]]`)).Predictions
	want := all[0].Values
	if len(want) != 4 || !slices.Equal(all[1].Values, want) {
		t.Fatalf("the predictions are %v", all)
	}
	const infer, input = "/v2/models/m/infer", `{"inputs": [{"name": "x", "datatype": "INT8", "shape": [1, 1, 1, 2, 2], %s}]}`
	header := fmt.Sprintf(input, `"parameters": {"binary_data_size": 4}`)
	for body, length := range map[string]string{fmt.Sprintf(input, `"data": [[true, 0], [-3, 4]]`): "", header + "\x01\x00\xfd\x04": fmt.Sprint(len(header))} {
		if got := decoded[struct{ Outputs []struct{ Data []float64 } }](t, send(s, infer, body, jsonLengthHeader, length)); !slices.Equal(got.Outputs[0].Data, want) {
			t.Errorf("%q gives %v, want %v", body, got, want)
		}
	}
	for _, c := range []struct {
		path, body, want string
		status           int
	}{
		{"/predict", `[[1, 2, 3]]`, "not an array of numbers of shape (1, 1, 2, 2)", http.StatusUnprocessableEntity},
		{"/predict", "x\n1\n", "send a JSON array", http.StatusUnsupportedMediaType},
		{infer, fmt.Sprintf(input, `"data": [1, 2, 3]`), "has 3 elements", http.StatusBadRequest},
		{infer, fmt.Sprintf(input, `"data": [1, 2, 3, "4"]`), "not a number", http.StatusBadRequest},
		{infer, `{"inputs": [{"name": "x", "datatype": "FP32", "shape": [2, 2], "data": [1, 2, 3, 4]}]}`, "must be [1 1 2 2]", http.StatusBadRequest},
		{"/v2/models/m", "", `"shape":[-1,1,1,2,2]`, http.StatusOK},
	} {
		if w := send(s, c.path, c.body); w.Code != c.status || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%s: %d %s", c.body, w.Code, w.Body)
		}
	}
}

// The classes are those of a record, and of each position. The root of -1 is NaN.
func TestUndefinedClassIsAnErrorOfItsRecord(t *testing.T) {
	for target, layers := range map[string]string{"y": "dense: 5", "x": "dense: 20, reshape: [1, 1, 2, 2, 5]"} {
		s := start(t, arraysModel(t, "data.target="+target, "data.classes=5", "loss=cross_entropy", "model=[flatten, sqrt, "+layers+"]"))
		body := send(s, "/predict", `[[1, 2, 3, 4], [1, -1, 3, 4]]`).Body.String()
		if !strings.Contains(body, "record 1: the predicted class probabilities for this record are NaN") || strings.Contains(body, "record 0:") {
			t.Errorf("%s: %s", target, body)
		}
	}
}
