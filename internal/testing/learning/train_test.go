package learning

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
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
	batches, each := w.open(j.Train), max(j.Plan.LocalSteps(), 1)
	for epoch := range j.Spec.Epochs {
		for step := 0; step < j.StepsPerEpoch(); step += each {
			w.advance(batches, epoch, step, min(step+each, j.StepsPerEpoch()))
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

// advance takes one step, or a round of local steps.
func (w *run) advance(batch func(lanes []int, epoch, step int) *nn.Batch, epoch, from, to int) {
	replicas := w.trainer.Replicas()
	if replicas == nil {
		for b, repeat := batch(w.lanes, epoch, from), true; repeat; {
			check(w.t, w.trainer.Gradient(b, nil))
			outcome, err := w.trainer.Commit()
			check(w.t, err)
			repeat = outcome.Repeat
		}
		return
	}
	for _, lane := range w.lanes {
		for step := from; step < to; step++ {
			check(w.t, replicas.Step(batch([]int{lane}, epoch, step)))
		}
	}
	check(w.t, replicas.Gradient(nil, nil))
	_, err := replicas.Commit()
	check(w.t, err)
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
