package prepare_test

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

var updateBatches = flag.Bool("update", false, "write the batches that testdata/pytorch/golden.py trains on, and compare nothing")

// pytorchDir holds job files, their data, and what golden.py computed for them.
const pytorchDir = "testdata/pytorch"

// Whole jobs, from the job file and the raw data to predictions, follow PyTorch.
func TestAgreesWithPyTorch(t *testing.T) {
	for name, predict := range map[string]func(*localRun) []float64{
		"reviews": (*localRun).predictTable, "classifier": (*localRun).predictTable, "gpt": (*localRun).testLogits,
	} {
		t.Run(name, func(t *testing.T) {
			base := filepath.Join(pytorchDir, name)
			if *updateBatches {
				text, err := json.Marshal(trainLocally(t, name).batches)
				noError(t, err)
				noError(t, os.WriteFile(base+".batches.json", append(text, '\n'), 0o644))
				return
			}
			run := trainLocally(t, name, "start.weights="+name+".safetensors")
			if got, want := len(run.job.Start.Started), len(run.job.Plan.Tensors()); got != want {
				t.Fatalf("%d of %d tensors start from PyTorch's: %+v", got, want, run.job.Start)
			}
			if !cmp.Equal(run.batches, decodeFile[[][]int64](t, base+".batches.json")) {
				t.Fatal("PyTorch trained on other batches; golden.py says how to update them")
			}
			want := decodeFile[struct{ Losses, Predictions []float64 }](t, base+".golden.json")
			if diff := cmp.Diff(want.Losses, run.losses, cmpopts.EquateApprox(1e-5, 0)); diff != "" {
				t.Errorf("losses (-PyTorch +lockstep):\n%s", diff)
			}
			if diff := cmp.Diff(want.Predictions, predict(run), cmpopts.EquateApprox(1e-5, 2e-5)); diff != "" {
				t.Errorf("predictions (-PyTorch +lockstep):\n%s", diff)
			}
		})
	}
}

// As long as it truncates no text, the maximum length changes neither a bit nor a worker's memory.
func TestMaximumLengthChangesNothing(t *testing.T) {
	short := trainLocally(t, "classifier", "model[1].dropout=0.2", "data.length=70")
	long := trainLocally(t, "classifier", "model[1].dropout=0.2", "data.length=2000")
	if diff := cmp.Diff(short.losses, long.losses); diff != "" {
		t.Errorf("losses (-short +long):\n%s", diff)
	}
	if diff := cmp.Diff(short.trainer.ParamTensors(), long.trainer.ParamTensors()); diff != "" {
		t.Errorf("weights (-short +long):\n%s", diff)
	}
	if diff := cmp.Diff(short.predictTable(), long.predictTable()); diff != "" {
		t.Errorf("predictions (-short +long):\n%s", diff)
	}
	if a, b := short.job.Memory(1), long.job.Memory(1); a != b {
		t.Errorf("a worker needs %v bytes, but %v with the longer limit", a, b)
	}
}

// localRun is a job that was trained in this process.
type localRun struct {
	t       *testing.T
	job     *prepare.Job
	trainer *nn.Trainer
	lanes   []int
	batches [][]int64 // the records of each step
	losses  []float64
}

// trainLocally trains a job of pytorchDir as a single worker does.
func trainLocally(t *testing.T, name string, overrides ...string) *localRun {
	text, err := os.ReadFile(filepath.Join(pytorchDir, name+".yaml"))
	noError(t, err)
	spec, err := job.Decode(name+".yaml", text, overrides)
	noError(t, err)
	r := &localRun{t: t}
	r.job, err = prepare.New(t.Context(), spec, pytorchDir)
	noError(t, err)
	for lane := range spec.Lanes {
		r.lanes = append(r.lanes, lane)
	}
	engine, err := tensor.New(tensor.Config{Threads: 1})
	noError(t, err)
	t.Cleanup(engine.Close)
	r.trainer, err = nn.NewTrainer(engine, r.job.Plan, r.job.Rows(spec.Lanes), spec.Lanes)
	noError(t, err)
	r.trainer.Init()
	read := r.reader(r.job.Train)
	steps, _ := r.job.Length()
	for len(r.losses) < steps {
		batch := read(len(r.losses)/r.job.StepsPerEpoch(), len(r.losses)%r.job.StepsPerEpoch())
		noError(t, r.trainer.Gradient(batch, nil))
		outcome, err := r.trainer.Commit()
		noError(t, err)
		if !outcome.Repeat {
			r.batches, r.losses = append(r.batches, slices.Clone(batch.Records)), append(r.losses, outcome.Loss)
		}
	}
	return r
}

// reader returns a function that reads the global batches of a split.
func (r *localRun) reader(s *prepare.Split) func(epoch, step int) *nn.Batch {
	set, err := dataset.Open(r.t.Context(), r.job.Spec.Data, r.job.Root, s.Manifest, "")
	noError(r.t, err)
	r.t.Cleanup(func() { noError(r.t, set.Close()) })
	reader := set.BatchReader(s.Dealer)
	return func(epoch, step int) *nn.Batch {
		batch, err := reader.Read(r.lanes, epoch, step)
		noError(r.t, err)
		return batch
	}
}

// predictTable returns the values and probabilities of all outputs for each row of test.csv.
func (r *localRun) predictTable() (all []float64) {
	m, err := model.New(model.Parts{Job: r.job.Spec, Data: r.job.Train.Manifest, Weights: r.trainer.ParamTensors()}, model.Options{Threads: 1})
	noError(r.t, err)
	defer m.Close()
	for p, err := range m.PredictFile(r.t.Context(), filepath.Join(pytorchDir, "test.csv")) {
		noError(r.t, err)
		if p.Outputs == nil {
			p.Outputs = []model.OutputPrediction{{Classes: p.Classes}}
		}
		for _, output := range p.Outputs {
			all = append(all, output.Values...)
			for _, class := range output.Classes {
				all = append(all, class.Probability)
			}
		}
	}
	return all
}

// testLogits returns the network's output for the first batch of the test set.
func (r *localRun) testLogits() (all []float64) {
	batch := r.reader(r.job.Test)(0, 0)
	logits, err := r.trainer.Predict(batch, len(batch.Records))
	noError(r.t, err)
	for _, x := range logits {
		all = append(all, float64(x))
	}
	return all
}

func decodeFile[T any](t *testing.T, path string) (v T) {
	t.Helper()
	text, err := os.ReadFile(path)
	noError(t, err)
	noError(t, json.Unmarshal(text, &v))
	return v
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
