package cli

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/testing/oserr"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

const pricesJob = `name: prices
data: {format: csv, train: prices.csv, target: price}
model: [{dense: {units: 1, name: price}}]
loss: mse
optimizer: {sgd: {lr: 0.1}}
epochs: 1
global_batch: 4
lanes: 2
metrics: [rmse]
`

// pricesCSV returns a table with prices of 1000 to 9000, times factor.
func pricesCSV(factor int) string {
	text := "area,price\n"
	for i := range 9 {
		text += fmt.Sprintf("%d,%d\n", 10+i, factor*1000*(i+1))
	}
	return text
}

// untrained writes a job, its data and its initial model.
func untrained(t *testing.T) (dir, job, path string) {
	t.Helper()
	dir = t.TempDir()
	job = filepath.Join(dir, "job.yaml")
	write(t, job, "resolved: true\n"+pricesJob) // The model will record no training, like those of the first releases.
	write(t, filepath.Join(dir, "prices.csv"), pricesCSV(1))
	path = begin(t, job)
	return dir, job, path
}

// begin writes the initial model of a job beside its file.
func begin(t *testing.T, job string) (path string) {
	t.Helper()
	path = filepath.Join(filepath.Dir(job), "m.safetensors")
	c, err := jobfile.Check(t.Context(), &jobfile.File{Path: job})
	if err != nil {
		t.Fatal(err)
	}
	m, err := model.New(model.Parts{Job: c.Spec, Data: c.Train, Plan: c.Plan}, model.Options{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	if err := outfile.Replace(path, m.WriteSafetensors); err != nil {
		t.Fatal(err)
	}
	return path
}

// silent copies the weights of a model to a file without metadata, like those of other
// programs.
func silent(t *testing.T, path string) string {
	t.Helper()
	tensors, _, _, err := checkpoint.LoadModel(path)
	if err != nil {
		t.Fatal(err)
	}
	path = filepath.Join(t.TempDir(), "silent.safetensors")
	if _, err := checkpoint.SaveModel(path, tensors, nil); err != nil {
		t.Fatal(err)
	}
	return path
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// Predictions and errors are in the units of the data, not in standard deviations.
func TestUnitsOfTheData(t *testing.T) {
	_, job, path := untrained(t)
	out, err := typed(t, "predict", path, "--job", job, "--data", "train", "--json")
	if err != nil {
		t.Fatal(err)
	}
	sum, n := 0.0, 0
	for line := range strings.Lines(out) {
		var p struct {
			Record         int
			Values, Target []float64
		}
		if err := json.Unmarshal([]byte(line), &p); err != nil {
			t.Fatal(err)
		}
		if want := 1000 * float64(p.Record+1); math.Abs(p.Target[0]-want) > 0.01 {
			t.Errorf("record %d: target %v, want %v", p.Record, p.Target, want)
		}
		sum += (p.Values[0] - p.Target[0]) * (p.Values[0] - p.Target[0])
		n++
	}
	out, err = typed(t, "eval", path, "--job", job, "--data", "train", "--json")
	if err != nil {
		t.Fatal(err)
	}
	var e struct{ Metrics map[string]float64 }
	if err := json.Unmarshal([]byte(out), &e); err != nil {
		t.Fatal(err)
	}
	if want := math.Sqrt(sum / float64(n)); n != 9 || math.Abs(e.Metrics["rmse"]-want) > 1e-3*want {
		t.Errorf("%d records, rmse %v; of the predictions it is %v", n, e.Metrics["rmse"], want)
	}
}

// The weights that a job starts from can be evaluated without training.
func TestEvalOfTheStart(t *testing.T) {
	dir, job, path := untrained(t)
	want, err := typed(t, "eval", path, "--job", job, "--data", "train")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := typed(t, "eval", "--job", job, "--data", "train"); err == nil || !strings.Contains(err.Error(), "no start section") {
		t.Errorf("without any weights: %v", err)
	}
	other := filepath.Join(dir, "start.yaml")
	write(t, other, strings.Replace(pricesJob, "lanes:", "seed: 9\nstart: {weights: "+filepath.Base(path)+"}\nlanes:", 1))
	got, err := typed(t, "eval", "--job", other, "--data", "train")
	if err != nil || got != want {
		t.Errorf("the start weights give\n%s%v, the model itself\n%s", got, err, want)
	}
	out, err := typed(t, "validate", other)
	if err != nil || !strings.Contains(out, "start: 2 of 2 tensors of the network come from m.safetensors\n") {
		t.Errorf("validate: %v\n%s", err, out)
	}
}

// A file that is damaged, or no model of this job, gives a clear error.
func TestBadModels(t *testing.T) {
	dir, job, path := untrained(t)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	other := filepath.Join(dir, "other.yaml")
	write(t, other, strings.Replace(pricesJob, "units: 1", "units: 1, bias: false", 1))
	bad := func(name, text string) string {
		path := filepath.Join(dir, name)
		write(t, path, text)
		return path
	}
	cases := []struct{ name, model, job, want string }{
		{"empty", bad("empty", ""), job, "not a valid safetensors file"},
		{"text", bad("text", "name: prices\n"), job, "not a valid safetensors file"},
		{"ONNX", bad("m.onnx", "an ONNX file"), job, "`lockstep import` converts ONNX files"},
		{"longer", bad("longer", string(whole)+"x"), job, "it has extra bytes after the last tensor"},
		{"missing", filepath.Join(dir, "none"), job, oserr.NotExist()},
		{"directory", dir, job, "is a folder without a config.json"},
		{"of another job", path, other, "trained with this job file"},
	}
	for n := 0; n < len(whole); n += 7 {
		cases = append(cases, struct{ name, model, job, want string }{
			fmt.Sprintf("cut after %d bytes", n), bad(fmt.Sprintf("cut%d", n), string(whole[:n])), job, "not a valid safetensors file"})
	}
	for _, c := range cases {
		for _, command := range []string{"eval", "predict"} {
			_, err := typed(t, command, c.model, "--job", c.job, "--data", "train")
			if !usererr.IsUsage(err) || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), c.model) {
				t.Errorf("%s %s: error %v, want a usage error with %q", command, c.name, err, c.want)
			}
		}
	}
}

// Data that is normalized differently would silently give wrong predictions.
func TestModelOfOtherData(t *testing.T) {
	dir, job, path := untrained(t)
	write(t, filepath.Join(dir, "prices.csv"), pricesCSV(2))
	_, err := typed(t, "predict", path, "--job", job, "--data", "train")
	if err == nil || !strings.Contains(err.Error(), "was not trained on the data") {
		t.Errorf("error %v", err)
	}
}

// Records can be a safetensors file, so such a name in the second place does not prove that the arguments are swapped.
func TestArraysAreNotMistakenForTheModel(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "m.onnx", "an ONNX file")
	for model, want := range map[string]string{"typo.safetensors": oserr.NotExist(), "m.onnx": "`lockstep import`"} {
		_, err := typed(t, "predict", model, "inputs.safetensors")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", model, err, want)
		} else if strings.Contains(err.Error(), "swapping") {
			t.Errorf("%s: error %v advises to swap arguments that are in the right order", model, err)
		}
	}
}
