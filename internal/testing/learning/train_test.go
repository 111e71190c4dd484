package learning

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// result describes a training.
type result struct {
	initial, final []nn.Tensor
	largest        float64   // |parameter| after any step or round
	accuracy       []float64 // of each output, on the test data
}

func prepareJob(t *testing.T, root, text string) (*prepare.Job, error) {
	spec, err := job.Decode("job.yaml", []byte(text), nil)
	if err != nil {
		return nil, err
	}
	return prepare.New(t.Context(), spec, root)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run trains a job in this process, as a single worker does.
type run struct {
	t       *testing.T
	job     *prepare.Job
	trainer *nn.Trainer
	lanes   []int
}

func train(t *testing.T, j *prepare.Job) (r result) {
	eng, err := tensor.New(tensor.Config{Threads: 1})
	check(t, err)
	defer eng.Close()
	w := run{t: t, job: j}
	for lane := range j.Spec.Lanes {
		w.lanes = append(w.lanes, lane)
	}
	w.trainer, err = nn.NewTrainer(eng, j.Plan, j.Rows(len(w.lanes)), len(w.lanes))
	check(t, err)
	w.trainer.Init()
	r.final = w.trainer.ParamTensors()
	for _, p := range r.final {
		r.initial = append(r.initial, nn.Tensor{Name: p.Name, F32: slices.Clone(p.F32)})
	}
	batches, loop := w.open(j.Train), trainloop.Of(w.trainer, trainloop.Source{Lanes: w.lanes})
	for epoch := range j.Spec.Epochs {
		for step, steps := 0, 0; step < j.StepsPerEpoch(); step += steps {
			loop.Read = func(lanes []int, i int) (*nn.Batch, error) { return batches(lanes, epoch, step+i), nil }
			steps = trainloop.Steps(step, j.StepsPerEpoch(), j.Plan.LocalSteps())
			_, err := loop.Update(steps)
			check(t, err)
			for _, p := range r.final {
				if !strings.Contains(p.Name, "running") {
					r.largest = max(r.largest, float64(eng.MaxAbs(p.F32)))
				}
			}
		}
	}
	r.accuracy = w.evaluate()
	return r
}

func (w *run) open(s *prepare.Split) func(lanes []int, epoch, step int) *nn.Batch {
	set, err := dataset.Open(w.t.Context(), w.job.Spec.Data, w.job.Root, s.Manifest, "")
	check(w.t, err)
	w.t.Cleanup(func() { check(w.t, set.Close()) })
	reader := set.BatchReader(s.Dealer)
	return func(lanes []int, epoch, step int) *nn.Batch {
		b, err := reader.Read(lanes, epoch, step)
		check(w.t, err)
		return b
	}
}

func (w *run) evaluate() (accuracy []float64) {
	batch := w.open(w.job.Test)
	w.trainer.ResetEval()
	for step := range w.job.Test.Dealer.StepsPerEpoch() {
		check(w.t, w.trainer.Evaluate(batch(w.lanes, 0, step)))
	}
	w.trainer.EvalStats()
	_, metrics, err := w.trainer.EvalResult()
	check(w.t, err)
	for i, name := range w.job.Plan.MetricNames() {
		if strings.HasSuffix(name, "accuracy") {
			accuracy = append(accuracy, metrics[i])
		}
	}
	return accuracy
}

// distance returns the largest difference between two tensors.
func distance(a, b []float32) (d float64) {
	for i := range a {
		d = max(d, math.Abs(float64(a[i]-b[i])))
	}
	return d
}
