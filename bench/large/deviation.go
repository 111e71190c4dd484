//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// deviation holds the differences between training a job in float32 and in a lower precision.
type deviation struct {
	losses [2]float64 // losses holds the test loss in float32 and in the lower precision.
	// gradient is the relative L2 error of the lower-precision gradient. It is measured on the first batch, with the
	// weights from the float32 training.
	gradient float64
}

// String returns four cells of a table.
func (d deviation) String() string {
	return fmt.Sprintf("%.4f | %.4f | %+.2f %% | %.1f %%", d.losses[0], d.losses[1], 100*(d.losses[1]/d.losses[0]-1), 100*d.gradient)
}

// deviationOf trains a job in float32 and in the given lower precision, and compares the results. text is the job file.
// It must set lanes to 1, so that batches are not divided into slices.
func deviationOf(ctx context.Context, lower, text, dir string, sets ...string) (d deviation, err error) {
	eng, err := tensor.New(tensor.Config{})
	if err != nil {
		return d, err
	}
	defer eng.Close()
	var gradients [2][]float32
	var reference []nn.Tensor
	for i, precision := range []string{"float32", lower} {
		r, err := newAccuracyRun(ctx, eng, text, dir, append([]string{"precision=" + precision}, sets...)...)
		if err != nil {
			return d, err
		}
		steps, _ := r.Length()
		trained, err := r.trainFor(steps)
		if err == nil {
			d.losses[i], err = r.testLoss(trained)
		}
		if err == nil && i == 0 {
			reference = trained.ParamTensors()
		}
		if err == nil {
			gradients[i], err = r.gradient(reference)
		}
		if err = errors.Join(err, r.trainSet.Close(), r.testSet.Close()); err != nil {
			return d, err
		}
	}
	difference, squares := squaredError(gradients[1], gradients[0])
	d.gradient = math.Sqrt(difference / squares)
	return d, nil
}

// squaredError returns |got - want|² and |want|².
func squaredError(got, want []float32) (difference, squares float64) {
	for i, x := range want {
		apart := float64(got[i] - x)
		difference += float64(apart * apart)
		squares += float64(float64(x) * float64(x))
	}
	return difference, squares
}

// accuracyRun holds a job and its open datasets, for training in this process.
type accuracyRun struct {
	*prepare.Job
	eng               *tensor.Engine
	trainSet, testSet *dataset.Set
}

func newAccuracyRun(ctx context.Context, eng *tensor.Engine, text, dir string, sets ...string) (*accuracyRun, error) {
	spec, err := job.Decode("accuracy", []byte(text), sets)
	if err != nil {
		return nil, err
	}
	r := &accuracyRun{eng: eng}
	if r.Job, err = prepare.New(ctx, spec, dir); err != nil {
		return nil, err
	}
	if r.trainSet, err = dataset.Open(ctx, r.Spec.Data, dir, r.Train.Manifest, ""); err != nil {
		return nil, err
	}
	if r.testSet, err = dataset.Open(ctx, r.Spec.Data, dir, r.Test.Manifest, ""); err != nil {
		return nil, errors.Join(err, r.trainSet.Close())
	}
	return r, nil
}

func (r *accuracyRun) trainFor(steps int) (*nn.Trainer, error) {
	t, err := nn.NewTrainer(r.eng, r.Plan, r.Rows(1), 1)
	if err != nil {
		return nil, err
	}
	t.Init()
	batches, perEpoch := r.trainSet.BatchReader(r.Train.Dealer), r.StepsPerEpoch()
	loop := trainloop.Of(t, trainloop.Source{Lanes: []int{0}})
	for step := 0; step < steps && err == nil; step++ {
		loop.Read = func(lanes []int, _ int) (*nn.Batch, error) { return batches.Read(lanes, step/perEpoch, step%perEpoch) }
		_, err = loop.Update(1)
	}
	return t, err
}

func (r *accuracyRun) testLoss(t *nn.Trainer) (float64, error) {
	t.ResetEval()
	batches := r.testSet.BatchReader(r.Test.Dealer)
	for step := range r.Test.Dealer.StepsPerEpoch() {
		b, err := batches.Read([]int{0}, 0, step)
		if err == nil {
			err = t.Evaluate(b)
		}
		if err != nil {
			return 0, err
		}
	}
	t.EvalStats() // With a single rank, the evaluation statistics need no all-reduce.
	loss, _, err := t.EvalResult()
	return loss, err
}

// variant returns a trainer for a modified copy of the job, which starts from the given weights. The callback change
// makes the modification.
func (r *accuracyRun) variant(weights []nn.Tensor, change func(*nn.Spec)) (*nn.Trainer, error) {
	spec := r.Spec.Network(r.StepsPerEpoch())
	change(&spec)
	plan, err := nn.NewPlan(spec, r.Plan.Input())
	if err == nil {
		plan, err = plan.StartFrom(weights)
	}
	if err != nil {
		return nil, err
	}
	t, err := nn.NewTrainer(r.eng, plan, r.Rows(1), 1)
	if err != nil {
		return nil, err
	}
	t.Init()
	return t, nil
}

// gradient returns the unquantized gradient of the first batch at the given weights.
func (r *accuracyRun) gradient(weights []nn.Tensor) (all []float32, err error) {
	t, err := r.variant(weights, func(s *nn.Spec) { s.Exact = false })
	if err != nil {
		return nil, err
	}
	b, err := r.trainSet.BatchReader(r.Train.Dealer).Read([]int{0}, 0, 0)
	if err == nil {
		err = t.Gradient(b, nil)
	}
	for _, bucket := range t.Buckets() {
		all = append(all, bucket.Float...)
	}
	return all, err
}
