package model

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func open(t *testing.T, path string, o Options) *Model {
	t.Helper()
	m, err := Open(path, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	return m
}

var flat = map[string]any{"area": 50, "city": "Bern", "age": 10}

// A file of release 0.1 needs its job file and then predicts as one that holds the job.
func TestOpenOldFile(t *testing.T) {
	if _, err := Open("testdata/old.safetensors", Options{}); !errors.Is(err, ErrNoJob) {
		t.Errorf("without the job: %v", err)
	}
	old, err := open(t, "testdata/old.safetensors", Options{Job: "testdata/flats.yaml"}).Predict(flat)
	if err != nil {
		t.Fatal(err)
	}
	now, err := open(t, "testdata/flats.safetensors", Options{}).Predict(flat)
	if diff := cmp.Diff(old, now); err != nil || diff != "" {
		t.Errorf("%v (-old +new)\n%s", err, diff)
	}
}

// What keeps a file from being opened is told apart, as each has another remedy.
func TestOpenRefuses(t *testing.T) {
	f, err := ReadFile("testdata/flats.safetensors")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write := func(name string, metadata map[string]string) string {
		var tensors []checkpoint.Tensor
		for _, w := range f.Weights {
			tensors = append(tensors, checkpoint.Tensor{Name: w.Name, Shape: w.Shape, F32: w.F32})
		}
		path := filepath.Join(dir, name)
		if _, err := checkpoint.SaveModel(path, tensors, metadata); err != nil {
			t.Fatal(err)
		}
		return path
	}
	other := filepath.Join(dir, "other.yaml")
	text, err := os.ReadFile("testdata/flats.yaml")
	if err == nil {
		err = os.WriteFile(other, []byte(strings.Replace(string(text), "dense: 16", "dense: 17", 1)), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		path string
		job  string
		want error
	}{
		"weights alone":    {write("alone.safetensors", nil), "testdata/flats.yaml", ErrNoCoding},
		"another network":  {"testdata/flats.safetensors", other, ErrMisfit},
		"no file":          {filepath.Join(dir, "none"), "", os.ErrNotExist},
		"no job file":      {"testdata/flats.safetensors", filepath.Join(dir, "none"), os.ErrNotExist},
		"weights, no job":  {write("again.safetensors", map[string]string{shard.MetaInput: "{}"}), "", ErrNoJob},
		"a damaged coding": {write("damaged.safetensors", map[string]string{metaJob: f.metadata[metaJob], shard.MetaInput: "{", shard.MetaFit: "{}"}), "", nil},
	} {
		m, err := Open(c.path, Options{Job: c.job})
		if err == nil || c.want != nil && !errors.Is(err, c.want) {
			t.Errorf("%s: model %v, error %v, want %v", name, m, err, c.want)
		}
	}
	if _, err := open(t, "testdata/flats.safetensors", Options{}).Continue("a", Choice{}); !errors.Is(err, ErrNoText) {
		t.Errorf("a text of flats: %v", err)
	}
	if _, err := open(t, "testdata/fruit.safetensors", Options{}).Sample(0, 0, 1); err == nil {
		t.Error("a classifier makes images")
	}
}

// Records are predicted alike one by one, together, on any instruction set and by several
// goroutines at once.
func TestPredictionsDependOnTheRecordOnly(t *testing.T) {
	var records []any
	for i := range 40 {
		records = append(records, map[string]any{"weight": 40 + 4*i, "width": 3 + float64(i)/8})
	}
	want, err := open(t, "testdata/fruit.safetensors", Options{Threads: 1}).Predict(records...)
	if err != nil {
		t.Fatal(err)
	}
	for _, isa := range tensor.ISAs() {
		m := open(t, "testdata/fruit.safetensors", Options{ISA: isa})
		var all sync.WaitGroup
		for i, record := range records {
			all.Go(func() {
				got, err := m.Predict(record)
				if err != nil {
					t.Error(err)
					return
				}
				got[0].Record = int64(i)
				if diff := cmp.Diff(want[i], got[0]); diff != "" {
					t.Errorf("%s: record %d (-all +one)\n%s", isa, i, diff)
				}
			})
		}
		all.Wait()
	}
	if top := want[0].Top(2); len(top) != 2 || top[0].Name != "plum" || top[0].Probability < top[1].Probability {
		t.Errorf("the likeliest of %v are %v", want[0].Classes, top)
	}
}

// What a model file says of a job is a job, and is the same wherever the data were and
// however long it was trained.
func TestDescribeAllExamples(t *testing.T) {
	files, err := filepath.Glob("../../examples/*/job.yaml")
	if err != nil || len(files) < 10 {
		t.Fatalf("%d examples, %v", len(files), err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var said []string
		for _, overrides := range [][]string{nil, {"name=other", "epochs=7", "optimizer=lion", "workers.max=1", "checkpoint.keep=9", "augment=null"}} {
			spec, err := job.Decode(file, text, overrides)
			if err != nil {
				t.Fatal(err)
			}
			d, err := describe(spec, 6)
			if err != nil {
				t.Fatalf("%s: %v", file, err)
			}
			said = append(said, string(d))
		}
		if said[0] != said[1] || strings.Contains(said[0], ".gz") || strings.Contains(said[0], ".csv") {
			t.Errorf("%s:\n%s\nor\n%s", file, said[0], said[1])
		}
		if _, err := job.Decode("model", []byte(said[0]), nil); err != nil {
			t.Errorf("%s: %v", file, err)
		}
	}
}

// Trained by binary cross-entropy on numbers, a network without a sigmoid gives logits;
// users get probabilities.
func TestProbabilitiesOfNumbers(t *testing.T) {
	for _, model := range []string{"[{dense: {units: 1, bias: false}}]", "[{dense: {units: 1, bias: false}}, sigmoid]"} {
		spec, err := job.Decode("job", []byte("name: rain\ndata: {format: csv, train: rain.csv, target: rain, normalise_target: none}\nmodel: "+model+
			"\nloss: binary_cross_entropy\noptimizer: sgd\nepochs: 1\nglobal_batch: 8\n"), nil)
		if err != nil {
			t.Fatal(err)
		}
		data := &shard.Manifest{Input: shard.Input{Shape: []int{1}, Target: shard.Target{Kind: shard.Value}},
			Fit: shard.Fit{Columns: []shard.Column{{Name: "cloud", Type: "number", Scale: 1}}, Target: []shard.Column{{Name: "rain", Type: "number", Scale: 1}}}}
		m, err := New(Parts{Job: spec, Data: data, Weights: []nn.Tensor{{Name: "0.weight", Shape: []int{1, 1}, F32: []float32{2}}}}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		p, err := m.Predict(map[string]any{"cloud": 1.5})
		if err != nil || p[0].Values[0] < 0.9525 || p[0].Values[0] > 0.9527 { // sigmoid(3)
			t.Errorf("%s: %v, %v", model, p, err)
		}
	}
}
